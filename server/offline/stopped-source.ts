/**
 * Reads the logs of a stopped node for a backup, and writes nothing. Running the node would append to them, and if the directory
 * is a volume snapshot, the original would never have those batches.
 *
 * The node must be the only voter. Its next start then commits every complete batch, so the files need no lock: a node that starts
 * meanwhile only appends to them or trims them.
 */
import { isDeepStrictEqual } from 'node:util';
import { genesisChain } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import { batchBytesMax } from '../../proto/limits.js';
import type { Cut, CutEnd } from '../../proto/logs.js';
import { rolesPeerVersion } from '../../proto/versions.js';
import { ObjectNames } from '../archive/object-names.js';
import type { Disk } from '../disk/disk.js';
import type { Identity } from '../identity/identity.js';
import { firstVersionOf, loadIdentity } from '../identity/identity.js';
import type { ArchiveState } from '../log/archive-state.js';
import { loadBase, pendingInstall, readBase } from '../log/base.js';
import { logsInCatalogue } from '../log/catalogue.js';
import { loadCheckpoint } from '../log/checkpoint.js';
import { isTorn, isUnfinished } from '../log/corruption.js';
import { LogState } from '../log/log-state.js';
import { scanBatches, wholeBatches } from '../log/scan.js';
import { positionOf, Preallocation, segmentsIn } from '../log/segment.js';
import {
  listSegments,
  openSegmentFile,
  openWindow,
  readSegment,
  readSegmentHeader,
} from '../log/segment-files.js';
import { durableEndOf, lastSegmentOf, TruncationRecord } from '../log/truncation.js';
import type { SourceEnvironment } from './archive-source.js';
import { withArchive } from './archive-source.js';
import { downloadAfter } from './archived-batches.js';
import { ArchivedLog } from './archived-log.js';
import type { LogCopy } from './backup.js';
import type { ClusterSource } from './backup-run.js';
import type { Site } from './backup-sites.js';
import type { BackupSource } from './backup-update.js';
import { logLocation } from './named-logs.js';

interface StoppedLog {
  readonly directory: string;
  readonly identity: Identity;
  /** Where the segments on disk begin. */
  readonly localOffset: number;
  /** The state after the last complete batch. */
  readonly state: LogState;
}

/** Returns undefined if only a running node can tell what is committed. Throws DATA_CORRUPT and FORMAT_UNKNOWN. */
export async function stoppedSource(
  environment: SourceEnvironment,
  site: Site,
): Promise<ClusterSource | undefined> {
  const { disk } = environment;
  const data = site.location;
  const root = await readLog(disk, data);
  if (root === undefined) return undefined;
  const { clusterId, lineage } = root.identity;
  const records = logsInCatalogue(root.state.catalogue);
  return {
    clusterId,
    lineage,
    site,
    members: root.state.memberships.at(-1)?.members.map(({ id }) => id) ?? root.identity.members,
    listLogs: async () => records.map(({ name }) => name),
    takeCut: () => takeCut(disk, data),
    async describe(name) {
      const record = records.find((each) => each.name === name);
      if (name !== undefined && record === undefined)
        throw new LogLogError('UNKNOWN_LOG', `${data} has no log ${name}`);
      return describeLog(environment, await requireLog(disk, data, record?.key));
    },
  };
}

/** The files of a stopped node are one moment. Reading them twice shows that the node has not started meanwhile. */
async function takeCut(disk: Disk, data: string): Promise<Cut> {
  const endOf = ({ identity: { clusterId, lineage }, state }: StoppedLog): CutEnd => ({
    clusterId,
    lineage,
    end: state.endOffset,
  });
  const readEnds = async (): Promise<Cut> => {
    const root = await requireLog(disk, data, undefined);
    const logs = [endOf(root)];
    for (const { name, key } of logsInCatalogue(root.state.catalogue))
      logs.push({ name, ...endOf(await requireLog(disk, data, key)) });
    return { logs };
  };
  const cut = await readEnds();
  if (isDeepStrictEqual(cut, await readEnds())) return cut;
  throw new LogLogError('UNAVAILABLE', `a node has started in ${data}; run the command again`);
}

async function requireLog(disk: Disk, data: string, key: string | undefined): Promise<StoppedLog> {
  const log = await readLog(disk, key === undefined ? data : logLocation(data, key));
  if (log !== undefined) return log;
  const message = `${data} has no complete replica of the log; start the application, and see 'loglog status'`;
  throw new LogLogError('UNAVAILABLE', message);
}

async function readLog(disk: Disk, directory: string): Promise<StoppedLog | undefined> {
  const identity = await loadIdentity(disk, directory);
  if (identity === undefined) return undefined;
  if ((await pendingInstall(disk, directory)) !== undefined) return undefined;
  if ((await TruncationRecord.peek(disk, directory)) !== null) return undefined;
  const log = await checkpointedLog(disk, directory, identity);
  const { localOffset, state } = log;
  await advanceToEnd(disk, log);
  const { voters = identity.members, previousVoters = [] } = state.memberships.at(-1) ?? {};
  const isOnlyVoter = [...voters, ...previousVoters].every((id) => id === identity.nodeId);
  return isOnlyVoter && state.endOffset > localOffset ? log : undefined;
}

/** The log as of its last checkpoint. */
export async function checkpointedLog(
  disk: Disk,
  directory: string,
  identity: Identity,
): Promise<StoppedLog> {
  const base =
    (await loadBase(disk, directory)) ?? LogState.empty(genesisChain(identity.clusterId));
  const localOffset = base.endOffset;
  const checkpoint = await loadCheckpoint(disk, directory);
  const state =
    checkpoint && checkpoint.offset > localOffset ? LogState.fromJson(checkpoint.value) : base;
  return { directory, identity, localOffset, state };
}

/** Applies the batches after the checkpoint. As in log/recovery.ts, only a torn write may end the log early. */
export async function advanceToEnd(
  disk: Disk,
  { directory, identity, state }: StoppedLog,
): Promise<void> {
  const segments = segmentsIn(directory);
  const durableEnd = await durableEndOf(disk, directory, identity.clusterId);
  const lastSegment = (await lastSegmentOf(disk, directory)) ?? -1;
  const bases = await listSegments(disk, segments);
  const damaged = (reason: string): LogLogError =>
    new LogLogError(
      'DATA_CORRUPT',
      `the log in ${directory} is damaged at offset ${state.endOffset}: ${reason}; check it with 'loglog verify'`,
    );
  for (const [index, baseOffset] of bases.entries()) {
    if ((bases[index + 1] ?? Infinity) <= state.endOffset) continue;
    const isLast = index === bases.length - 1;
    const preallocation = new Preallocation(identity.clusterId, baseOffset);
    const { file, window } = await openWindow(disk, segments, baseOffset);
    try {
      if (baseOffset > state.endOffset) throw damaged('a segment is missing');
      if (
        isLast &&
        !(await readSegmentHeader(window)).ok &&
        (await isUnfinished(window, preallocation))
      )
        break;
      if (positionOf(baseOffset, state.endOffset) > window.length)
        throw damaged('a segment is missing or too short');
      const { damage } = await scanBatches(window, identity.segmentBytesMax, state.place, (batch) =>
        state.apply(batch.header(), batch.body()),
      );
      if (
        damage &&
        !(isLast && (await isTorn(window, preallocation, state.endOffset, damage, durableEnd)))
      )
        throw damaged(damage.reason);
    } finally {
      await file.close();
    }
  }
  if (state.endOffset < (durableEnd ?? 0) || state.endOffset <= lastSegment)
    throw damaged('its last batches are missing');
}

async function describeLog(environment: SourceEnvironment, log: StoppedLog): Promise<BackupSource> {
  const { disk } = environment;
  const { directory, identity, localOffset, state } = log;
  const { clusterId, clusterName, segmentBytesMax } = identity;
  const archive = state.firstOffset < localOffset ? state.archive : null;
  const firstOffset = archive ? state.firstOffset : localOffset;
  const base =
    archive && firstOffset > 0
      ? (await withEvicted(environment, clusterId, archive, (evicted) => evicted.base(firstOffset)))
          .bytes
      : await readBase(disk, directory, firstOffset);
  const { from = 0, to = 0 } = state.space ?? {};
  return {
    clusterId,
    clusterName,
    segmentBytesMax,
    firstOffset,
    base: base ?? Buffer.alloc(0),
    end: state.endOffset,
    endChain: state.endChain,
    mayBeSnapshot: true,
    // An upgraded log records its version. A backup from before the upgrade must remain the way back.
    refusesEarlierReleases: firstVersionOf(identity) >= rolesPeerVersion,
    reclaimed: to > 0 ? { from, to } : undefined,
    async copyTo(copy, end) {
      if (archive && copy.endOffset < localOffset) {
        await withEvicted(environment, clusterId, archive, async (evicted) => {
          await evicted.refresh();
          while (copy.endOffset < localOffset)
            await copy.append((await downloadAfter(evicted, copy.state.place)).bytes);
        });
      }
      await copyLocal(disk, directory, copy, end).catch(async (error: unknown) => {
        if (((await loadBase(disk, directory))?.endOffset ?? 0) === localOffset) throw error;
        throw new LogLogError('OFFSET_TRIMMED', 'the log was trimmed during the backup');
      });
    },
  };
}

function withEvicted<T>(
  environment: SourceEnvironment,
  clusterId: string,
  { url, lineage }: ArchiveState,
  work: (evicted: ArchivedLog) => Promise<T>,
): Promise<T> {
  return withArchive(environment, url, (source) =>
    work(new ArchivedLog(source, new ObjectNames({ clusterId, lineage }), [])),
  );
}

async function copyLocal(disk: Disk, directory: string, copy: LogCopy, end: number): Promise<void> {
  const segments = segmentsIn(directory);
  const bases = await listSegments(disk, segments);
  while (copy.endOffset < end) {
    const offset = copy.endOffset;
    const baseOffset = bases.findLast((each) => each <= offset) ?? offset;
    const nextBase = bases.find((each) => each > offset) ?? Infinity;
    const count = Math.min(batchBytesMax, nextBase - offset, end - offset);
    const file = await openSegmentFile(disk, segments, baseOffset);
    try {
      const bytes = await readSegment(file, baseOffset, positionOf(baseOffset, offset), count);
      await copy.append(wholeBatches(bytes, baseOffset, offset, count).bytes);
    } finally {
      await file.close();
    }
  }
}
