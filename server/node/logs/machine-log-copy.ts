/**
 * Writes the first replica of a machine log, as its only member. If machines are leaving its source, the log begins as a copy
 * of the source's segments: offsets, times and chain values stay, and so does everything that machines derive from them.
 *
 * The identity is written last, and a directory without one is written again.
 */
import { join } from 'node:path';
import { sleep } from '../../../common/call-scope.js';
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { namedLogArchive } from '../../../common/parse/archive-url.js';
import { formatSize } from '../../../common/wording.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { isProtected } from '../../../proto/protective-cursors.js';
import { rolesPeerVersion } from '../../../proto/versions.js';
import type { Disk } from '../../disk/disk.js';
import { DiskError } from '../../disk/disk.js';
import { DiskSpace } from '../../disk/disk-space.js';
import { ballastName, removeFiller } from '../../disk/reserve-file.js';
import { reservedBytes } from '../../disk/reserved-space.js';
import { drawNumber } from '../../identity/directory.js';
import { HardState } from '../../identity/hard-state.js';
import { loadIdentity, saveIdentity } from '../../identity/identity.js';
import { labelFileName, replicasIn } from '../../identity/replica-label.js';
import { archiveBody } from '../../log/archive-state.js';
import { digestOfBase, saveBase } from '../../log/base.js';
import {
  copyStartOf,
  placeholdersFor,
  refusedUpgrade,
  verifyCopiedRange,
} from '../../log/copied-range.js';
import { cursorBody } from '../../log/cursors.js';
import { batchesOf } from '../../log/recent.js';
import { hasLeavingMachines, isSeparating, roleBody } from '../../log/role.js';
import { segmentsIn } from '../../log/segment.js';
import { trimBody } from '../../log/trim.js';
import type { LineageEnvironment } from '../../offline/lineage.js';
import { beginLineage } from '../../offline/lineage.js';
import type { OwnBatch } from '../../offline/offline-log.js';
import { OfflineLog } from '../../offline/offline-log.js';
import { firstIncarnation, peerVersions } from '../../raft/types.js';
import type { Replica } from '../../replica/replica.js';
import type { Store } from '../../replica/store.js';
import type { LogSettings } from '../../settings/log-settings.js';
import { archiveOff } from '../../settings/options.js';
import { baseOfCopy } from './copy-base.js';

const pageBytes = 4 * 2 ** 20;
/** Besides the copy's own: two for the default log, which begins a segment first, and the two that machines leave free. */
const startReserves = 4;
const archiveMoveMsMax = 10_000;
const archivePollMs = 100;

/** `source` is this node's replica of the log that the new one belongs to. Throws UNAVAILABLE while it lags. */
export async function writeMachineLog(
  environment: LineageEnvironment,
  directory: string,
  source: Replica,
  signal: AbortSignal,
): Promise<void> {
  const { disk } = environment;
  const { store } = source.control;
  await removeAttempt(disk, directory);
  if (!hasLeavingMachines(store.tip)) return bootstrap(environment, directory, source);
  const { role } = store.committed;
  if (
    role?.holds !== 'entries' ||
    !isSeparating({ role }) ||
    store.durableOffset <= role.recordsEnd
  )
    throw new LogLogError('UNAVAILABLE', 'this node lacks the last records of the state machines');
  const shortage = await shortageOf(disk, store, role.recordsEnd);
  if (shortage !== undefined) throw shortage;
  try {
    await copy(environment, directory, source, role.recordsEnd, signal);
  } catch (error) {
    // The part would occupy space that the other logs need.
    if (error instanceof LogLogError && error.code === 'RESOURCE_EXHAUSTED')
      await removeAttempt(disk, directory);
    if (!(error instanceof LogLogError) || error.code !== 'DATA_CORRUPT') throw error;
    const message =
      `cannot copy the streams, keys, jobs and state machines from ${segmentsIn(store.files.directory)}: ${error.message}; ` +
      "stop the node, and replace that segment with its copy in a backup, or restore the backup with 'loglog restore'";
    throw new LogLogError('DATA_CORRUPT', message, { cause: error });
  }
}

/**
 * The copy reads evicted packs at the URL that its source records. If the operator has copied the archive elsewhere, that URL may be
 * gone, and the source records the new one within moments. A move that takes longer is reading the old URL itself.
 */
export async function awaitArchiveMove(
  { clock, settings }: { readonly clock: Clock; readonly settings: Pick<LogSettings, 'archive'> },
  { control, identity }: Replica,
  signal: AbortSignal,
): Promise<void> {
  const { archive: wanted = archiveOff } = settings;
  const isMoving = (): boolean => {
    const { committed } = control.store;
    const { url, lineage } = committed.archive ?? {};
    if (wanted === archiveOff || lineage !== identity.lineage || !isSeparating(committed))
      return false;
    return url !== wanted && url?.startsWith(namedLogArchive(wanted, '')) !== true;
  };
  const endMs = clock.monotonicMs() + archiveMoveMsMax;
  while (isMoving() && clock.monotonicMs() < endMs) await sleep(clock, archivePollMs, signal);
}

/**
 * Delays the start of a node whose default log has machines, until its disk can hold their copy. The node does not vote
 * meanwhile, so no version is raised by a quorum that could not complete the migration.
 */
export async function awaitSpaceForCopy(
  { disk, clock }: Pick<LineageEnvironment, 'disk' | 'clock'>,
  defaultLog: Replica,
  logger: Logger,
): Promise<void> {
  const { store, driver } = defaultLog.control;
  if (driver.membership.version >= rolesPeerVersion || !hasLeavingMachines(store.tip)) return;
  const space = new DiskSpace(clock, (reason) => {
    if (reason !== null) logger.warn({ reason }, 'disk is full; waiting for space to start');
  });
  await space.retry(async () => {
    const { directory, format } = store.files;
    const ballastBytes = (await disk.lengthOf(join(directory, ballastName))) ?? 0;
    const marginBytes = startReserves * reservedBytes(format.segmentBytesMax);
    const shortage = await shortageOf(disk, store, store.endOffset, marginBytes - ballastBytes);
    if (shortage !== undefined) throw shortage;
  });
  // The node creates it again when the machines have moved.
  await removeFiller(disk, store.files.directory, ballastName);
}

/**
 * Throws DATA_CORRUPT if a single node is about to upgrade, and could not copy the machines of a named log. In a cluster, the
 * copy repairs what it reads, and the other nodes would upgrade without this one. opening.ts verifies the default log.
 */
export async function checkNamedLogs(
  environment: Pick<LineageEnvironment, 'disk' | 'clock'>,
  defaultLog: Replica,
  logger: Logger,
): Promise<void> {
  const { store, driver, members } = defaultLog.control;
  if (driver.membership.version >= rolesPeerVersion || members.votersCount > 1) return;
  const { disk } = environment;
  for (const { directory, label } of await replicasIn(disk, store.files.directory)) {
    // A shard keeps its machines.
    if (label?.record?.state !== 'ready' || label.record.owner === 'streams') continue;
    const log = await loadIdentity(disk, directory)
      .then((identity) => identity && OfflineLog.open(environment, directory, identity))
      .catch((error: unknown) => {
        // The earlier release cannot open this replica either, and the node reports it.
        if (asLogLogError(error).code !== 'DATA_CORRUPT') throw error;
      });
    if (log === undefined) continue;
    try {
      const found = await verifyCopiedRange(log.store, logger);
      if (found !== undefined) throw refusedUpgrade({ directory, name: label.name }, found);
    } finally {
      await log.close();
    }
  }
}

async function shortageOf(
  disk: Disk,
  store: Store,
  end: number,
  extraBytes = 0,
): Promise<DiskError | undefined> {
  const { directory, format } = store.files;
  const neededBytes =
    end - copyStartOf(store) + 2 * reservedBytes(format.segmentBytesMax) + extraBytes;
  const freeBytes = await disk.freeBytes(directory);
  if (freeBytes >= neededBytes) return undefined;
  // Rounded up, so that freeing this much suffices.
  const sizes = `the node needs at least ${Math.ceil(neededBytes / 2 ** 20)} MiB of free space, and has ${formatSize(freeBytes)}`;
  return new DiskError(
    'ENOSPC',
    `streams, keys, jobs and state machines must be copied to a log of their own; ${sizes}`,
  );
}

async function removeAttempt(disk: Disk, directory: string): Promise<void> {
  const names = (await disk.list(directory)).filter((name) => name !== labelFileName);
  for (const path of names.map((name) => join(directory, name)))
    await (path === segmentsIn(directory) ? disk.removeTree(path) : disk.remove(path));
  if (names.length > 0) await disk.syncDirectory(directory);
}

async function bootstrap(
  { disk, random }: LineageEnvironment,
  directory: string,
  { identity }: Replica,
): Promise<void> {
  const { nodeId } = identity;
  const promises = { term: 0, vote: null, admitted: firstIncarnation };
  await (await HardState.create(disk, directory, promises)).close();
  await saveIdentity(disk, directory, {
    ...identity,
    lineage: drawNumber(random),
    members: [nodeId],
    founders: { [nodeId]: random.bytes(16).toString('hex') },
    incarnation: firstIncarnation,
    bootstrapVersion: peerVersions.max,
  });
}

async function copy(
  environment: LineageEnvironment,
  directory: string,
  { control, identity }: Replica,
  end: number,
  signal: AbortSignal,
): Promise<void> {
  const { store, history } = control;
  const { archive, cursors: saved, firstOffset } = store.committed;
  const placeholders = placeholdersFor(saved);
  const cursors = new Map([...saved, ...placeholders.map((name) => [name, firstOffset] as const)]);
  const start = copyStartOf(store);
  // Older packs are only in the source's archive, and so is the start of a machine that a read-only client has created. The new
  // log copies them from there, as a restored one does.
  const isEvicted = ([name, offset]: readonly [string, number]): boolean =>
    isProtected(name) && Math.max(offset, firstOffset) < start;
  const keepsArchive = archive !== null && [...cursors].some(isEvicted);
  const batches: OwnBatch[] = [['archive', archiveBody(keepsArchive ? archive : null)]];
  for (const name of placeholders)
    batches.push(['cursor', cursorBody(name, keepsArchive ? firstOffset : start)]);
  if (start > 0) {
    const parts = await baseOfCopy(environment.clock, control, { start, end }, signal);
    await saveBase(environment.disk, directory, { offset: start, parts });
    if (!keepsArchive)
      batches.push(['trim', trimBody({ offset: start, digest: digestOfBase(parts) })]);
  }
  const log = await OfflineLog.open(environment, directory, identity);
  try {
    await log.start();
    for (let offset = start; offset < end;) {
      signal.throwIfAborted();
      const page = await history.read(offset, pageBytes, end);
      await log.append(batchesOf(page));
      log.store.commit(page.next);
      offset = page.next;
    }
  } finally {
    await log.close();
  }
  const sourceLineage = identity.lineage;
  await beginLineage(environment, directory, {
    cluster: identity,
    completesUpgrade: true,
    firstBatches: (lineage) => [
      ['role', roleBody({ holds: 'machines', copied: { lineage, sourceLineage } })],
      ...batches,
    ],
  });
}
