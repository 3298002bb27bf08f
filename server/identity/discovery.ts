/**
 * How nodes tell each other their cluster: `GET /cluster` on the port where they listen for each other
 * answers before a node has an identity, and also when it serves.
 */
import type { Clock } from '../../common/clock.js';
import { sharedLookup } from '../../common/pending-connects.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { LogLogError } from '../../proto/errors.js';
import { nodesMax } from '../../proto/limits.js';
import type { NodeId } from '../raft/types.js';
import type { ClusterAnswer } from './bootstrap.js';
import type { Founders, Standing } from './founding.js';
import type { NodeCertificates } from './node-certificates.js';

export const discoveryPath = '/cluster';

/** The largest cluster takes less than two thousand. */
const replyBytesMax = 4096;
/** Until the whole reply has arrived, unless the caller allows more. */
export const replyMsDefault = 1_000;

const noClusterCode = 'NO_CLUSTER';

type Fields = Readonly<Record<string, unknown>>;

export function encodeAnswer(answer: ClusterAnswer): string {
  return JSON.stringify(answer);
}

/** Throws INVALID_ARGUMENT, naming what is wrong. */
export function decodeAnswer(text: string): ClusterAnswer {
  const value = parsed(text);
  if (typeof value !== 'object' || value === null) throw malformed('not an object');
  const fields = value as Fields;
  const { nodeId, clusterName, members, segmentBytesMax, bootstrapVersion, currentMembers } =
    fields;
  if (!isName(nodeId)) throw malformed('nodeId is not a name');
  if (!isName(clusterName)) throw malformed('clusterName is not a name');
  if (!Array.isArray(members) || !members.every(isName)) {
    throw malformed('members is not a list of names');
  }
  if (members.length === 0 || members.length > nodesMax) {
    throw malformed(`members must have 1 to ${nodesMax} names, got ${members.length}`);
  }
  if (members.some((id, i) => i > 0 && id <= (members[i - 1] ?? ''))) {
    throw malformed('members must be sorted and distinct');
  }
  if (!isCount(segmentBytesMax) || segmentBytesMax === 0) {
    throw malformed('segmentBytesMax is not a positive integer');
  }
  return {
    nodeId,
    clusterName,
    members,
    segmentBytesMax,
    ...standingOf(fields),
    ...(isCount(bootstrapVersion) && { bootstrapVersion }),
    ...(Array.isArray(currentMembers) && currentMembers.every(isName) && { currentMembers }),
    ...(isCount(fields['membershipOffset']) && { membershipOffset: fields['membershipOffset'] }),
    ...(fields['hasLeader'] === true && { hasLeader: true }),
    ...(fields['isProvisional'] === true && { isProvisional: true }),
  };
}

function standingOf({ phase, diskId, clusterId, lineage, founders }: Fields): Standing {
  if (phase === 'founding') {
    if (!isHex(diskId)) throw malformed('diskId is not hexadecimal');
    return { phase, diskId, founders: founders === null ? null : foundersOf(founders) };
  }
  if (phase !== 'member') throw malformed('phase is neither founding nor member');
  if (!isHex(clusterId)) throw malformed('clusterId is not hexadecimal');
  if (!isCount(lineage)) throw malformed('lineage is not an integer');
  return { phase, clusterId, lineage, founders: foundersOf(founders) };
}

function foundersOf(value: unknown): Founders {
  const entries = Object.entries(value ?? {});
  if (!entries.every(([id, diskId]) => isName(id) && isHex(diskId))) {
    throw malformed('founders is not a list of nodes and their disks');
  }
  return Object.fromEntries(entries) as Founders;
}

/** Asks every peer at once, one time each. */
export async function askPeers(
  peers: ReadonlyMap<NodeId, string>,
  clock: Clock,
  certificates?: NodeCertificates,
  timeoutMs: number = replyMsDefault,
): Promise<ReadonlyMap<NodeId, ClusterAnswer | string>> {
  const ask = async (address: string): Promise<ClusterAnswer | string> => {
    try {
      return decodeAnswer(await request(address, clock, timeoutMs, certificates));
    } catch (error) {
      return error instanceof Error ? error.message : String(error);
    }
  };
  const asked = [...peers].map(async ([id, address]) => [id, await ask(address)] as const);
  return new Map(await Promise.all(asked));
}

/** Asks nodes of which only the addresses are known. */
export async function askAddresses(
  addresses: readonly string[],
  clock: Clock,
  certificates?: NodeCertificates,
  timeoutMs?: number,
): Promise<ReadonlyMap<NodeId, ClusterAnswer | string>> {
  const named = new Map(addresses.map((address) => [address, address]));
  const answers = await askPeers(named, clock, certificates, timeoutMs);
  return new Map(
    [...answers].map(([address, answer]) => [
      typeof answer === 'string' ? address : answer.nodeId,
      answer,
    ]),
  );
}

/** `absent` proves that no member of any cluster runs at the address. `unknown` proves nothing. */
export type Probe =
  | { readonly type: 'answered'; readonly answer: ClusterAnswer }
  | { readonly type: 'absent' }
  | { readonly type: 'unknown'; readonly reason: string };

/** Nothing listens, the name has no address, or a node listens that has no cluster yet. */
const absenceCodes: ReadonlySet<string> = new Set(['ECONNREFUSED', 'ENOTFOUND', noClusterCode]);

export async function probeAddress(
  address: string,
  clock: Clock,
  certificates: NodeCertificates | undefined,
  timeoutMs: number,
): Promise<Probe> {
  try {
    const answer = decodeAnswer(await request(address, clock, timeoutMs, certificates));
    return { type: 'answered', answer };
  } catch (error) {
    // A name with several addresses fails with one error for each.
    const { errors = [error] } = error as Partial<AggregateError>;
    if (errors.some((each) => absenceCodes.has(systemCodeOf(each)))) return { type: 'absent' };
    return { type: 'unknown', reason: String(errors[0]) };
  }
}

/** Rejects without a connection, on a timeout, for another status, and for too long a reply. */
async function request(
  address: string,
  clock: Clock,
  timeoutMs: number,
  certificates?: NodeCertificates,
): Promise<string> {
  // A cluster of one never asks, and these take long to import.
  const { get } = await (certificates === undefined ? import('node:http') : import('node:https'));
  return new Promise((resolve, reject) => {
    const place = `${address}${discoveryPath}`;
    const sent =
      certificates === undefined
        ? get(`http://${place}`, { agent: false, lookup: sharedLookup })
        : get(`https://${place}`, { agent: certificates.agent(), lookup: sharedLookup });
    const timer = clock.after(timeoutMs, () =>
      sent.destroy(new Error(`no reply within ${timeoutMs} ms`)),
    );
    sent.on('error', reject);
    sent.once('close', () => {
      timer.cancel();
      reject(new Error('the connection was closed'));
    });
    sent.once('response', (response) => {
      const { statusCode } = response;
      if (statusCode !== 200) {
        sent.destroy(
          statusCode === 503
            ? Object.assign(new Error('it does not know its cluster yet'), { code: noClusterCode })
            : new Error(`it replied with HTTP status ${statusCode}`),
        );
        return;
      }
      const chunks: Buffer[] = [];
      let length = 0;
      response.on('error', reject);
      response.on('data', (chunk: Buffer) => {
        length += chunk.length;
        chunks.push(chunk);
        if (length > replyBytesMax) {
          sent.destroy(new Error(`the reply is longer than ${replyBytesMax} bytes`));
        }
      });
      response.once('end', () => resolve(Buffer.concat(chunks).toString()));
    });
  });
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw malformed('not JSON');
  }
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && /^[a-z0-9-]{1,32}$/.test(value);
}

function isHex(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{32,64}$/.test(value);
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function malformed(reason: string): LogLogError {
  return new LogLogError('INVALID_ARGUMENT', `invalid reply to cluster discovery: ${reason}`);
}
