/**
 * A node's account of the files that may have deleted data (proto/erasure.ts). It lists the directories, so a file counts until it
 * is gone, whatever the replicas believe.
 */
import { basename, join, resolve } from 'node:path';
import { isPlaceholder } from '../../common/ignore-file.js';
import type {
  ErasureService,
  LogSurvey,
  Obstacle,
  Survey,
  SurveyRequest,
  UntrimmedPart,
} from '../../proto/erasure.js';
import { erasureServices } from '../../proto/erasure.js';
import { isMachineLog } from '../../proto/machine-log.js';
import type { Disk } from '../disk/disk.js';
import { setAsidePrefix } from '../identity/directory.js';
import { listLogsDirectory, replicasDirectoryName } from '../identity/replica-label.js';
import { isLive, isLogKey } from '../log/catalogue.js';
import { referenceCursors } from '../log/cursors.js';
import { abandonedIn, previousLogsIn } from '../log/previous-log.js';
import { retirementAdvice } from '../replica/space/hold-advice.js';
import { hasLeavingMachines } from '../log/role.js';
import { segmentsIn } from '../log/segment.js';
import type { Replica } from '../replica/replica.js';
import type { Hold } from '../replica/space/reclaimer.js';
import type { Store } from '../replica/store.js';
import { prefixesOf } from './archive-listing.js';
import type { HostedReplica } from './logs/hosted-replica.js';
import type { LogHost } from './logs/log-host.js';

/** A running replica of a machine learns of a demand within 5 s, and begins its snapshot within another 2 s. */
const beginMsMax = 20_000;

/** How long a step that needs no operator may show no progress. */
const stalledMsMax = 30_000;

const builtInMachines = [
  ['machine/streams', erasureServices.streams],
  ['machine/loglog/jobs', erasureServices.jobs],
] as const;

const shardStoresName = 'shards';

export async function survey(
  host: LogHost,
  services: readonly ErasureService[],
  { offsets }: SurveyRequest,
): Promise<Survey> {
  const { disk, directory } = host.defaultLog.control.store.files;
  const logs = [await surveyLog(host.defaultLog, undefined, undefined)];
  const replicas = [host.defaultLog];
  const obstacles = await leftoversIn(disk, directory);
  // Until then, the node does not offer the service of its streams.
  if (host.fault?.kind === 'replaying') obstacles.push({ reason: host.fault.reason });
  for (const key of await listLogsDirectory(disk, directory)) {
    const path = join(directory, replicasDirectoryName, key);
    if (key.startsWith('_')) {
      const reason = `${path} has data that a salvage or restore has left; delete it`;
      obstacles.push({ reason, waitMs: 0 });
    }
    if (!isLogKey(key.split('.', 1)[0] ?? '')) continue;
    const hosted = host.hostedAt(key);
    const { name, serving } = hosted ?? {};
    if (serving === undefined) obstacles.push(...closedReplica(path, hosted));
    else {
      const offset = offsets.find(([log]) => log === name)?.[1];
      const log = await surveyLog(serving.replica, name, offset);
      logs.push(log);
      replicas.push(serving.replica);
      if (log !== undefined) obstacles.push(...(await leftoversIn(disk, path)));
    }
  }
  const stores = await storesIn(disk, directory);
  return {
    services,
    logs: logs.filter((log) => log !== undefined),
    stores,
    obstacles,
    archives: await host.archives.list(),
    prefixes: replicas.flatMap(prefixesOf),
  };
}

/** Undefined for a log that never had a built-in machine. `demanded` is absent until the states have been purged. */
async function surveyLog(
  replica: Replica,
  name: string | undefined,
  demanded: number | undefined,
): Promise<LogSurvey | undefined> {
  const { store, driver, erasure, historyPolicy } = replica.control;
  const { tip } = store;
  const { role } = tip;
  const services = builtInMachines.flatMap(([cursor, each]) =>
    tip.cursors.has(cursor) ? each : [],
  );
  const isLeader = driver.leadingTerm !== null;
  const subject = name === undefined ? 'the default log' : `log ${name}`;
  if (hasLeavingMachines(tip)) {
    const reason = `the state machines of an earlier release have not left ${subject} yet; see 'loglog status'`;
    return { name, isLeader, services: [], holds: [{ reason, waitMs: stalledMsMax }] };
  }
  if (role === null || (role.holds === 'machines' && services.length === 0 && !isMachineLog(name)))
    return undefined;
  const offset = role.holds === 'entries' ? role.recordsEnd : (demanded ?? 0);
  if (role.holds === 'machines' && historyPolicy.mode === 'reclaim') erasure.renew(offset);
  return {
    name,
    isLeader,
    hasMoved: role.holds === 'entries',
    services,
    holds: isLeader ? holdsOf(replica, subject, offset) : [],
    remainder: await remainderOf(replica, subject, offset),
    untrimmed: untrimmedPartOf(replica, offset),
    erasedFrom: offset,
    prefix: prefixesOf(replica)[0],
  };
}

function untrimmedPartOf({ control }: Replica, offset: number): UntrimmedPart | undefined {
  const { store, archiver, history } = control;
  if (Math.max(history.firstOffset, store.committed.firstOffset) >= offset) return undefined;
  const archive = archiver.status?.url;
  const isMixed = hasEntriesBefore(store, offset);
  if (archive === undefined && !isMixed) return undefined;
  const before = store.log.segments.find((start) => start >= offset) ?? offset;
  const isTiered = [...store.tip.cursors.keys()].some((name) => referenceCursors.test(name));
  return {
    before: store.tip.role?.holds === 'entries' ? offset : before,
    archive,
    isMixed,
    isTiered,
    producerEnds: store.committed.producers.namedEndingIn(history.firstOffset, offset),
  };
}

/** Whether the local log has entries between the records of an earlier release. */
function hasEntriesBefore({ tip: { role }, log }: Store, offset: number): boolean {
  return role?.holds === 'entries' && Math.max(log.firstOffset, role.obsolete?.to ?? 0) < offset;
}

function holdsOf(replica: Replica, subject: string, offset: number): Obstacle[] {
  const { store, erasure, reclaimer, historyPolicy, usage, archiver, history } = replica.control;
  if (history.firstOffset >= offset) return [];
  if (archiver.isEnabled && archiver.onlyReads) {
    const reason =
      'the application is stopped, and only its own node writes to the archive; start the application';
    return [{ reason, waitMs: 0 }];
  }
  if (historyPolicy.mode === 'keep' || historyPolicy.mode === 'undecided')
    return [{ reason: usage.heldBy(undefined) ?? '', waitMs: 0 }];
  // Reclaiming does not remove such a part; see `untrimmedPartOf`.
  if (store.log.firstOffset >= offset || hasEntriesBefore(store, offset)) return [];
  const start = erasure.snapshotFrom ?? offset;
  return reclaimer.holds
    .filter((hold) => hold.offset < start)
    .map((hold) => obstacleOf(hold, replica, subject));
}

function obstacleOf(hold: Hold, { control }: Replica, subject: string): Obstacle {
  if (hold.type !== 'machine')
    return { reason: `in ${subject}, ${control.usage.heldBy(hold)}`, waitMs: stalledMsMax };
  const machine = `state machine ${hold.name.slice('machine/'.length)} of ${subject}`;
  if (control.erasure.isAnnounced(hold.name))
    return {
      reason: `${machine} has not completed its snapshot, and the log rests at offset ${control.store.commitOffset}; keep its replica running`,
      waitMs: stalledMsMax,
    };
  const reason =
    `${machine} has not begun a snapshot; keep a replica running that may append, and make sure that the disk can hold a snapshot; ` +
    retirementAdvice(hold.name);
  return { reason, waitMs: beginMsMax };
}

async function remainderOf(
  { control: { store } }: Replica,
  subject: string,
  offset: number,
): Promise<Obstacle | undefined> {
  const { disk, directory } = store.files;
  const starts = (await disk.list(segmentsIn(directory))).map((name) => Number.parseInt(name, 10));
  // A replica without the offset has yet to receive the earlier segments, or a base that replaces them.
  const first =
    starts.find((start) => start < offset) ?? (store.endOffset < offset ? 0 : undefined);
  if (first === undefined) {
    await disk.syncDirectory(segmentsIn(directory));
    return undefined;
  }
  const reason = `it still has ${subject} from offset ${first} on, because it lags or a reader is there; see 'loglog status'`;
  return { reason, waitMs: stalledMsMax };
}

async function leftoversIn(disk: Disk, directory: string): Promise<Obstacle[]> {
  const paths = (await disk.list(directory)).map((name) => join(directory, name));
  return paths.flatMap((path) => {
    if (path === abandonedIn(directory))
      return { reason: `${path} has a log that a recovery has given up; delete it`, waitMs: 0 };
    if (basename(path).startsWith(setAsidePrefix))
      return { reason: `${path} has data that a reset has set aside; delete it`, waitMs: 0 };
    if (!previousLogsIn(directory).includes(path)) return [];
    return { reason: `${path} has its earlier log until it has caught up`, waitMs: stalledMsMax };
  });
}

/** Any log can have had streams, and the node does not open a deleted or replaced one to find out. */
function closedReplica(path: string, hosted: HostedReplica | undefined): Obstacle[] {
  const { record, name } = hosted ?? {};
  if (record === undefined) {
    const reason = `${path} has a replica that the cluster does not list; adopt it with 'loglog logs adopt', or stop the node and delete it`;
    return [{ reason, waitMs: stalledMsMax }];
  }
  if (isLive(record))
    return [
      {
        reason: `its replica of log ${name} is not running; see 'loglog logs list'`,
        waitMs: stalledMsMax,
      },
    ];
  const remedy =
    record.state === 'deleted'
      ? 'delete the directory, or wait until the node removes it an hour after the deletion'
      : 'delete the directory';
  return [{ reason: `${path} has a ${record.state} copy of log ${name}; ${remedy}`, waitMs: 0 }];
}

export async function storesIn(disk: Disk, directory: string): Promise<string[]> {
  const shards = join(directory, 'streams', shardStoresName);
  const ids = await disk.list(shards);
  const paths = [join(directory, 'jobs'), join(directory, 'streams')];
  const stores: string[] = [];
  for (const path of [...paths, ...ids.map((id) => join(shards, id))]) {
    const names = await disk.list(path);
    if (names.some((name) => !isPlaceholder(name) && name !== shardStoresName))
      stores.push(resolve(path));
  }
  return stores;
}
