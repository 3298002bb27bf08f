/**
 * Converts the data directory of one node from format 1 to the current format.
 *
 * Each node of a cluster is converted on its own. Every old batch becomes one new batch that depends only
 * on the log up to it, and term, vote and incarnation are kept. Logs that matched therefore still match,
 * and Raft reconciles lagging or divergent nodes as after any restart.
 */
import { join } from 'node:path';
import type { Batch, BatchKind, Chain } from '../../../proto/batch.js';
import { batchEnd, buildBatch, genesisChain } from '../../../proto/batch.js';
import { LogLogError } from '../../../proto/errors.js';
import { entryLengthBytes, headerBytes } from '../../../proto/limits.js';
import type { Disk } from '../../disk/disk.js';
import { createSlots } from '../../disk/slot-file.js';
import type { OfflineEnvironment } from '../offline-log.js';
import { OfflineLog } from '../offline-log.js';
import { ownProposal } from '../../replica/proposal.js';
import { checkEmpty } from '../../identity/directory.js';
import { HardState } from '../../identity/hard-state.js';
import { saveIdentity } from '../../identity/identity.js';
import { hasIdentityOf, placeholderIdentity } from '../../identity/migration-state.js';
import { membershipBody } from '../../log/membership-body.js';
import { segmentsIn } from '../../log/segment.js';
import { removeSegmentsBefore } from '../../log/segment-files.js';
import { foundedBy, withIncarnation } from '../../raft/membership.js';
import { foundingVersion } from '../../raft/types.js';
import type { Membership } from '../../raft/types.js';
import type { Format1Batch, Format1Directory } from './reader.js';
import { format1Batches, openFormat1 } from './reader.js';

/** Rows `old,new` in ascending order. An offset moves by the same amount as the last row at or before it. */
const offsetMapName = 'offset-map.csv';

/** Batches are written and synced in groups of about this size. */
const groupBytes = 4 * 2 ** 20;

export interface Migrated {
  readonly nodeId: string;
  readonly clusterName: string;
  readonly members: readonly string[];
  readonly entries: number;
  readonly lastTerm: number;
  readonly endOffset: number;
  /** The path of the offset map. */
  readonly offsetMap: string;
}

/** `target` must be empty or hold an unfinished migration, which is redone. `source` is only read. */
export async function migrateDirectory(
  environment: OfflineEnvironment,
  source: string,
  target: string,
): Promise<Migrated> {
  const { disk } = environment;
  const sourceLock = await disk.lock(source);
  try {
    const old = await openFormat1(disk, source);
    await disk.makeDirectory(target, 'private');
    const targetLock = await disk.lock(target);
    try {
      return await migrate(environment, old, target);
    } finally {
      await targetLock.release();
    }
  } catch (error) {
    if (!(error instanceof LogLogError) || error.code !== 'DATA_CORRUPT') throw error;
    throw new LogLogError(
      'DATA_CORRUPT',
      `cannot migrate ${source}: ${error.message}; use an intact copy, or, if a majority of the ` +
        'nodes is intact, migrate those and start this node with an empty data directory',
      { cause: error },
    );
  } finally {
    await sourceLock.release();
  }
}

async function migrate(
  environment: OfflineEnvironment,
  old: Format1Directory,
  target: string,
): Promise<Migrated> {
  const { disk } = environment;
  const { identity } = old;
  await prepareTarget(disk, target);
  const offsetMap = join(target, offsetMapName);
  const log = await OfflineLog.open(environment, target, identity);
  let entries: number;
  try {
    entries = await convertLog(disk, old, log, offsetMap);
  } finally {
    await log.close();
  }
  const { term, vote, admitted } = old.hardState;
  const hardState = await HardState.create(disk, target, { term, vote, admitted: null });
  await hardState.save(term, vote, admitted);
  await hardState.close();
  // All nodes must derive the same lineage. Without founders, an empty disk counts as a replaced node.
  const lineage = Buffer.from(identity.clusterId, 'hex').readUIntBE(0, 6);
  await saveIdentity(disk, target, { ...identity, lineage, founders: {} });
  const { nodeId, clusterName, members } = identity;
  const { lastTerm, endOffset } = log.store.tip;
  return { nodeId, clusterName, members, entries, lastTerm, endOffset, offsetMap };
}

async function prepareTarget(disk: Disk, target: string): Promise<void> {
  if (!(await hasIdentityOf(disk, target, placeholderIdentity))) {
    await checkEmpty(disk, target, new Set(['lock']));
    await createSlots(disk, target, placeholderIdentity, {});
    return;
  }
  await removeSegmentsBefore(disk, segmentsIn(target), Infinity);
  for (const name of await disk.list(target)) {
    if (name === offsetMapName || /^checkpoint-\d+$/.test(name))
      await disk.remove(join(target, name));
  }
  await disk.syncDirectory(target);
}

/** Returns the number of data entries. */
async function convertLog(
  disk: Disk,
  old: Format1Directory,
  log: OfflineLog,
  offsetMap: string,
): Promise<number> {
  await log.start();
  const converter = new BatchConverter(old);
  const map = await disk.open(offsetMap, 'create');
  let rows = 'old,new\n0,0\n';
  let group: Batch[] = [];
  let committedOffset = 0;
  let entries = 0;
  const flush = async (): Promise<void> => {
    if (group.length > 0) await log.append(group);
    log.store.commit(committedOffset);
    if (rows !== '') await map.write([Buffer.from(rows)], await map.length());
    group = [];
    rows = '';
  };
  try {
    for await (const source of format1Batches(disk, old)) {
      const batch = converter.convert(source);
      const end = batchEnd(batch.header);
      group.push(batch);
      if (source.kind === 'data') {
        entries += batch.header.entryCount;
        rows += `${source.end - source.body.length},${batch.header.offset + headerBytes}\n`;
      }
      rows += `${source.end},${end}\n`;
      // A new leader may still truncate anything after the old checkpoint.
      if (source.end <= old.committedOffset) committedOffset = end;
      if (end - log.store.endOffset >= groupBytes) await flush();
    }
    await flush();
    return entries;
  } finally {
    await map.close();
  }
}

/** Drops producer sessions: they were anonymous, and format 1 clients cannot connect to resume them. */
class BatchConverter {
  #offset = 0;
  #chain: Chain;
  #membership: Membership;

  constructor({ identity }: Format1Directory) {
    this.#chain = genesisChain(identity.clusterId);
    this.#membership = foundedBy(identity.members, new Map(), foundingVersion);
  }

  convert(source: Format1Batch): Batch {
    const [kind, body] = this.#content(source);
    const { term, timeMs } = source;
    const fields = { ...ownProposal(kind, body), offset: this.#offset, term, timeMs };
    const batch = buildBatch(fields, body, this.#chain);
    this.#offset = batchEnd(batch.header);
    this.#chain = batch.header.chain;
    return batch;
  }

  #content({ kind, body }: Format1Batch): [BatchKind, Buffer] {
    if (kind === 'open') return ['noop', body];
    if (kind !== 'incarnation') return [kind, body];
    // Two entries: the node id, and its new incarnation in decimal.
    const idEnd = entryLengthBytes + body.readUInt32LE(0);
    const id = body.toString('utf8', entryLengthBytes, idEnd);
    const incarnation = Number(body.toString('utf8', idEnd + entryLengthBytes));
    this.#membership = withIncarnation(this.#membership, id, incarnation);
    return ['membership', membershipBody(this.#membership)];
  }
}
