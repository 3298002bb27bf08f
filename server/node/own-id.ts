/**
 * Which of `peers` a node with a secret is, if its options omit the ID. Stored data decides. An empty node answers on the
 * peer port with a random number, and sees which listed address returns it. Comparing IP addresses would fail behind NAT.
 */
import { randomUUID } from 'node:crypto';
import { get } from 'node:https';
import { hostname } from 'node:os';
import { sleep, withinLimits } from '../../common/call-scope.js';
import { listen } from '../../common/listen.js';
import { withKind } from '../../common/logger.js';
import { isLoopback } from '../../common/parse/address.js';
import { sharedLookup } from '../../common/pending-connects.js';
import { systemClock } from '../../common/system.js';
import { LogLogError } from '../../proto/errors.js';
import { systemDisk } from '../disk/system-disk.js';
import type { ClusterAnswer } from '../identity/bootstrap.js';
import { isSameCluster } from '../identity/founding.js';
import { askPeers, discoveryPath, replyMsDefault } from '../identity/discovery.js';
import { isProvisional, restoreAdvice } from '../identity/directory.js';
import type { Identity } from '../identity/identity.js';
import { loadIdentity } from '../identity/identity.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import { HandshakeTimeout } from '../peers/handshake-timeout.js';
import type { NodeId } from '../raft/types.js';
import type { HostPort } from '../settings/host-port.js';
import { invalid, parseHostPort } from '../settings/host-port.js';
import type { NodeSettings } from '../settings/options.js';
import { openCertificates } from './security.js';

const nonceHeader = 'loglog-process';
const retryMs = 1000;

/** A resolver may cache the absence of a new container's name for this long. */
const searchMsUsual = 30_000;

type Reply =
  { readonly type: 'self' } | { readonly type: 'other' | 'unknown'; readonly reason: string };

type Ask = (address: string, timeoutMs: number) => Promise<Reply>;

/** Undefined if the directory has no identity, a provisional one, or a damaged one, which the node restores from its peers. */
export async function storedId(directory: string): Promise<NodeId | undefined> {
  const identity = await loadIdentity(systemDisk, directory).catch(() => undefined);
  if (identity === undefined || (await isProvisional(systemDisk, directory, identity)))
    return undefined;
  return identity.nodeId;
}

/**
 * Waits until exactly one address leads to this process. It binds the peer port, so the caller must hold the lock of the
 * directory. It writes nothing. Throws CONFIG_INVALID, ADDRESS_IN_USE, and the reason of `signal`.
 */
export async function findOwnId(
  settings: NodeSettings,
  hasPeerListen: boolean,
  signal: AbortSignal,
): Promise<NodeId> {
  const stored = await storedId(settings.directory);
  if (stored !== undefined) return stored;
  const at = searchAddress(settings, hasPeerListen);
  return whileAnswering(settings, at, signal, (ask) => search(settings, signal, ask));
}

/** Those of the addresses that lead to this process. The conditions are those of `findOwnId`. */
export async function addressesHere(
  settings: NodeSettings,
  addresses: readonly string[],
  signal: AbortSignal,
): Promise<string[] | undefined> {
  const askAll = (ask: Ask): Promise<Reply[]> =>
    Promise.all(addresses.map((address) => ask(address, 2 * replyMsDefault)));
  // The node reports a port that it cannot bind, with advice.
  const replies = await whileAnswering(
    settings,
    settings.peerListen as HostPort,
    signal,
    askAll,
  ).catch(() => undefined);
  return replies && addresses.filter((_, index) => replies[index]?.type === 'self');
}

async function whileAnswering<Result>(
  settings: NodeSettings,
  at: HostPort,
  signal: AbortSignal,
  work: (ask: Ask) => Promise<Result>,
): Promise<Result> {
  const certificates = (await openCertificates(settings)).nodeCertificates as NodeCertificates;
  const nonce = randomUUID();
  // To the other nodes, 503 means that this one does not know its cluster yet.
  const server = certificates.createServer({}, (_, response) =>
    response.writeHead(503, { [nonceHeader]: nonce, connection: 'close' }).end(),
  );
  await listen(server, at, settings.logger);
  try {
    return await work((address, timeoutMs) =>
      withinLimits(
        systemClock,
        'the call',
        { timeoutMs },
        (limit) => call(address, certificates, nonce, limit),
        signal,
      ).catch(() => ({ type: 'unknown', reason: 'no reply' })),
    );
  } finally {
    server.close().closeAllConnections();
  }
}

/** The default peer port follows from the ID, so the search needs a list in which that makes no difference. */
function searchAddress({ peers, peerListen }: NodeSettings, hasPeerListen: boolean): HostPort {
  const listed = [...peers.values()].map((address) => parseHostPort('peers', address));
  const isUniform = listed.every((each) => each.port === peerListen?.port && !isLoopback(each));
  if (peerListen !== undefined && (hasPeerListen || isUniform || listed.length === 1))
    return peerListen;
  throw invalid(
    'peers lists several ports or a loopback address, so this node cannot find its own entry; set id (--id, LOGLOG_ID)',
  );
}

async function search(
  { peers, logger }: NodeSettings,
  signal: AbortSignal,
  ask: Ask,
): Promise<NodeId> {
  const candidates = candidatesIn(peers);
  const timeout = new HandshakeTimeout(2 * replyMsDefault);
  const startMs = systemClock.monotonicMs();
  let reported: 'info' | 'warn' | undefined;
  for (; ; await sleep(systemClock, retryMs, signal)) {
    const replies = await Promise.all(
      candidates.map(async ([id, address]) => ({
        id,
        address,
        ...(await ask(address, timeout.ms)),
      })),
    );
    const [own, ...more] = replies.filter(({ type }) => type === 'self');
    if (own !== undefined && more.length === 0) return own.id;
    timeout.expired();
    const isUnlisted = replies.every(({ type }) => type === 'other');
    const isLate = systemClock.monotonicMs() - startMs > searchMsUsual;
    const level = isUnlisted || isLate ? 'warn' : 'info';
    if (reported === level || reported === 'warn') continue;
    reported = level;
    const reason = replies
      .map((each) => `${each.address}: ${each.type === 'self' ? 'this host' : each.reason}`)
      .join('; ');
    if (level === 'info')
      logger.info(withKind('routine', { reason }), 'looking for this host in the list of peers');
    else
      logger.warn(
        { reason, remedy },
        'waiting until exactly one address in the list of peers leads to this host',
      );
  }
}

const remedy =
  'list each host once in LOGLOG_PEERS; a further replica needs LOGLOG_CLUSTER in its place; ' +
  'if this host cannot reach itself by its name, set LOGLOG_ID';

/** The outdated DNS record of another node leads here if this host has inherited its IP address, so the host name counts first. */
function candidatesIn(peers: ReadonlyMap<NodeId, string>): [NodeId, string][] {
  const label = (name: string): string | undefined => name.toLowerCase().split(/[.:]/)[0];
  const namesakes = [...peers].filter(([, address]) => label(address) === label(hostname()));
  return namesakes.length > 0 ? namesakes : [...peers];
}

function call(
  address: string,
  certificates: NodeCertificates,
  nonce: string,
  signal: AbortSignal,
): Promise<Reply> {
  return new Promise((resolve) => {
    const options = { agent: certificates.agent(), lookup: sharedLookup, signal };
    get(`https://${address}${discoveryPath}`, options, (response) => {
      const isSelf = response.destroy().headers[nonceHeader] === nonce;
      resolve(isSelf ? { type: 'self' } : { type: 'other', reason: 'another host' });
    }).on('error', ({ message }) => resolve({ type: 'unknown', reason: message }));
  });
}

/**
 * Throws WRONG_NODE if this running node answers at the address of another node, and not at its own. Call it only for
 * the sole voter. In a larger cluster, the cause can be an outdated DNS record, and the node must start regardless.
 */
export async function checkPosition(
  { id, peers, directory, clusterName }: NodeSettings,
  identity: Identity,
  certificates: NodeCertificates | undefined,
): Promise<void> {
  const answers = await askPeers(peers, systemClock, certificates, 2 * replyMsDefault);
  const isSelf = (answer: ClusterAnswer | string): boolean =>
    typeof answer !== 'string' &&
    answer.phase === 'member' &&
    isSameCluster(answer, identity) &&
    answer.nodeId === id;
  const positions = [...answers].filter(([, answer]) => isSelf(answer)).map(([each]) => each);
  const [position] = positions;
  if (position === undefined || positions.includes(id)) return;
  const message =
    `data directory ${directory} belongs to node ${id}, but the list of peers has this host, ${peers.get(position)}, as ${position}` +
    (restoreAdvice(identity, { id: position, clusterName }) ||
      `; to keep the data, move this host to the position of ${id} in LOGLOG_PEERS on every host, or move the directory to ${peers.get(id)}; ` +
        'if a script without the variables has created the directory, move it aside');
  throw new LogLogError('WRONG_NODE', message);
}
