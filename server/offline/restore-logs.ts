/** `loglog restore` for the default log, one named log or all logs of an archive or a backup. */
import { isUrl } from '../../common/parse/archive-url.js';
import { LogLogError } from '../../proto/errors.js';
import { isMachineLog, machineLogName, machineLogOf } from '../../proto/machine-log.js';
import type { Disk } from '../disk/disk.js';
import { HardState } from '../identity/hard-state.js';
import { hasIdentityOf, restoringIdentity } from '../identity/migration-state.js';
import { loadIdentity } from '../identity/identity.js';
import { loadManifest } from '../log/backup-manifest.js';
import { loadBase } from '../log/base.js';
import type { Catalogue, LogIdentity, LogRecord } from '../log/catalogue.js';
import type { LogState } from '../log/log-state.js';
import { coverageOf, describeMissing } from '../log/machine-coverage.js';
import { hasLeavingMachines } from '../log/role.js';
import { latestState } from './archive-restore.js';
import { chooseLineage } from './archived-lineages.js';
import { membersIn } from './backup-origin.js';
import { enclosingBackup } from './backup-replacement.js';
import type {
  LogFailure,
  LogOptions,
  RestoreEnvironment,
  SourceRestoreOptions,
  Track,
} from './log-sources.js';
import { missingLogReason, sourceAt, storedLogs, untracked, withArchive } from './log-sources.js';
import { otherOwnerOf } from './log-owners.js';
import { endsBeforeRole, endsBeforeRoleError, readStoppedLog } from './machine-logs.js';
import type { StoredLog } from './named-logs.js';
import {
  checkReplicaOwners,
  checkReplicaTarget,
  logsInCatalogue,
  restoreReplica,
  selectLog,
  storedReplicas,
  whileLocked,
} from './named-logs.js';
import type { RestoreProgress, RestoreResult } from './restore-progress.js';
import { loadProgress, removeProgress, saveProgress } from './restore-progress.js';
import { defaultLogIdIn } from './seeded-replicas.js';

export type { RestoreResult };

export interface RestoreRequest extends Omit<LogOptions, 'clusterId'> {
  /** An archive URL or the directory of a backup. */
  readonly source: string;
  readonly data: string;
  /** `until` as it was typed. */
  readonly untilText?: string;
  /**
   * Which named logs to restore; `all` by default. `unless-remote` is `all`, but fails if the node was a member without any
   * replica. Such a request may be meant to rewind only the default log, while the other members have newer named ones.
   */
  readonly namedLogs?: 'all' | 'none' | 'unless-remote';
  /** Completes the restore although a named log has failed. */
  readonly acceptPartial?: boolean | undefined;
}

export interface RestoreObserver {
  readonly track?: Track;
  /** For named logs only. */
  readonly onRestored?: (log: StoredLog, restored: RestoreResult) => Promise<void>;
  readonly onFailure?: (failure: LogFailure) => void;
  readonly onWarning?: (message: string) => void;
  /** Called when every log is written, while the request can still be repeated. */
  readonly onWritten?: (restored: RestoreResult) => Promise<void>;
}

export interface RestoreOutcome {
  /** The result for the default log. */
  readonly restored: RestoreResult;
  /** The named logs that were not restored: those that failed, or all with `namedLogs: 'none'`. */
  readonly omitted: readonly string[];
}

/** Adds an unregistered replica to the directory of a stopped node. */
export async function restoreNamedLog(
  environment: RestoreEnvironment,
  request: RestoreRequest,
  name: string,
  observer: RestoreObserver = {},
): Promise<void> {
  const { disk } = environment;
  const { source, data } = request;
  await checkReplicaOwners(disk, data, request);
  const log = selectLog(await storedLogs(environment, source), name, source);
  const enclosing = await enclosingBackup(disk, source);
  if (enclosing !== undefined) observer.onWarning?.(newerLogsWarning(source, enclosing));
  await disk.makeDirectory(data, 'private');
  await whileLocked(disk, data, async () => {
    await checkReplicaTarget(disk, data, name, request);
    // A node adopts only the reserved log that has the ID of its default log.
    const clusterId = name === machineLogName ? await defaultLogIdIn(disk, data) : undefined;
    const manifest = isUrl(source) ? undefined : await loadManifest(disk, log.location);
    if (clusterId !== undefined && clusterId !== (manifest?.clusterId ?? clusterId)) {
      const reason = `${log.location} belongs to another cluster than the node in ${data}; restore all logs into an empty directory`;
      throw new LogLogError('WRONG_CLUSTER', reason);
    }
    await addReplica(environment, log, data, observer, {
      ...request,
      ...(clusterId && { clusterId }),
    });
  });
}

/**
 * Restores the default log and every log in its catalogue. A named log that fails is omitted, and a node can start
 * without it. Until one does, the same request resumes, whether it failed or was interrupted.
 */
export async function restoreAll(
  environment: RestoreEnvironment,
  given: RestoreRequest,
  observer: RestoreObserver = {},
): Promise<RestoreOutcome> {
  const { disk } = environment;
  const { source, data } = given;
  await checkReplicaOwners(disk, data, given);
  const command = commandOf(given);
  const earlier = given.namedLogs === 'none' ? undefined : await loadProgress(disk, data);
  if (earlier !== undefined && earlier.command !== command) {
    const reason = `${data} has an unfinished 'loglog restore ${earlier.command}'; repeat that command, or use an empty directory`;
    throw new LogLogError('DIRECTORY_NOT_EMPTY', reason);
  }
  const untilMs = earlier?.untilMs ?? given.until?.timeMs ?? null;
  const request = untilMs === null ? given : { ...given, until: { timeMs: untilMs } };
  const restoreRest = (progress: RestoreProgress): Promise<string[]> =>
    new NamedLogsRestore(environment, request, progress, observer).run();
  let outcome: RestoreOutcome;
  if (earlier !== undefined && (await isDefaultLogComplete(disk, data))) {
    outcome = await whileLocked(disk, data, async () => {
      await checkNeverStarted(disk, data, earlier);
      return { restored: earlier.restored, omitted: await restoreRest(earlier) };
    });
  } else {
    await disk.makeDirectory(data, 'private');
    let omitted: readonly string[] = [];
    const restored = await restoreLog(environment, source, data, observer, {
      ...request,
      completesUpgrade: true,
      async beforeCompletion(state, restored) {
        const { catalogue, lastTerm } = state;
        checkHoldsEntries(source, state);
        if (request.namedLogs === 'unless-remote') await checkHeldReplica(disk, request, state);
        if (request.namedLogs === 'none') {
          omitted = logsInCatalogue(catalogue).map(({ name }) => name);
          return removeProgress(disk, data);
        }
        const earlierKeys = earlier?.earlierKeys ?? (await unregisteredKeys(disk, data));
        const hasMachines = hasLeavingMachines(state);
        const progress = {
          command,
          untilMs,
          earlierKeys,
          restored,
          lastTerm,
          catalogue,
          hasMachines,
        };
        await saveProgress(disk, data, progress);
        omitted = await restoreRest(progress);
      },
    });
    outcome = { restored, omitted };
  }
  if (outcome.omitted.length > 0 && given.acceptPartial !== true) return outcome;
  await observer.onWritten?.(outcome.restored);
  await removeProgress(disk, data);
  return outcome;
}

function checkHoldsEntries(source: string, { role }: LogState): void {
  if (role?.holds !== 'machines') return;
  const reason = `${source} holds state machines, so it cannot become a default log; give the top of the backup or archive, and select it with --log NAME`;
  throw new LogLogError('CONFIG_INVALID', reason);
}

/** Every member has the reserved log, which therefore says nothing about the others. */
async function checkHeldReplica(
  disk: Disk,
  { id, source }: RestoreRequest,
  state: LogState,
): Promise<void> {
  const logs = logsInCatalogue(state.catalogue).filter(({ name }) => name !== machineLogName);
  const wasMember = (await membersIn(disk, source, state)).includes(id);
  if (!wasMember || logs.length === 0 || logs.some(({ holders }) => holders.includes(id))) return;
  const reason = `node ${id} had no replica of a named log, so other nodes may have newer ones; to keep those, repeat the command with --log _default; to replace them, repeat it with --all`;
  throw new LogLogError('CONFIG_INVALID', reason);
}

function newerLogsWarning(source: string, enclosing: string): string {
  return `${source} has only the default log; all others are restored from ${enclosing}, as of its last run`;
}

function commandOf({ source, lineage, until, untilText }: RestoreRequest): string {
  const time = until?.timeMs === undefined ? undefined : new Date(until.timeMs).toISOString();
  return [
    sourceAt(source).canonical(),
    ...(lineage === undefined ? [] : ['--lineage', lineage]),
    ...(time === undefined ? [] : ['--until', untilText ?? time]),
  ].join(' ');
}

export async function isDefaultLogComplete(disk: Disk, data: string): Promise<boolean> {
  if (!(await disk.list(data)).includes('identity')) return false;
  if (await hasIdentityOf(disk, data, restoringIdentity)) return false;
  return (await loadIdentity(disk, data)) !== undefined;
}

/**
 * Once the node has run, a log that it lacks may have moved to other nodes, and adopting an old copy would replace it.
 * A restore ends in the term after the last restored one, and the node's first election raises that.
 */
async function checkNeverStarted(
  disk: Disk,
  data: string,
  { lastTerm }: RestoreProgress,
): Promise<void> {
  if ((await HardState.peek(disk, data)).term === lastTerm + 1) return;
  const reason = `a node has run in ${data} since it was restored; restore each missing log with --log NAME`;
  throw new LogLogError('DIRECTORY_NOT_EMPTY', reason);
}

async function unregisteredKeys(disk: Disk, data: string): Promise<string[]> {
  const replicas = await storedReplicas(disk, data);
  return replicas.flatMap(({ key, isRegistered }) =>
    key === undefined || isRegistered ? [] : [key],
  );
}

/** The named logs of `restoreAll`. The caller holds the lock on the data directory. */
class NamedLogsRestore {
  readonly #environment: RestoreEnvironment;
  readonly #request: RestoreRequest;
  readonly #progress: RestoreProgress;
  readonly #observer: RestoreObserver;
  #laterCatalogue: Catalogue | undefined;

  constructor(
    environment: RestoreEnvironment,
    request: RestoreRequest,
    progress: RestoreProgress,
    observer: RestoreObserver,
  ) {
    this.#environment = environment;
    this.#request = request;
    this.#progress = progress;
    this.#observer = observer;
  }

  /** Returns the logs that failed. */
  async run(): Promise<string[]> {
    const { source, data, until } = this.#request;
    const { catalogue } = this.#progress;
    const stored = await storedLogs(this.#environment, source);
    const present = await storedReplicas(this.#environment.disk, data);
    const required = logsInCatalogue(catalogue);
    const enclosing = await enclosingBackup(this.#environment.disk, source);
    if (enclosing !== undefined && required.length > 0)
      this.#observer.onWarning?.(newerLogsWarning(source, enclosing));
    // Logs are archived independently, so one can be newer than the archived catalogue.
    const later = stored.filter(
      ({ name }) =>
        until === undefined &&
        enclosing === undefined &&
        catalogue.findLast((each) => each.name === name)?.state !== 'deleted',
    );
    const failed: string[] = [];
    const names = new Set([...required, ...later].map((log) => log.name));
    // What a machine log may lack depends on the log that its machines came from.
    for (const name of [...names].toSorted(
      (a, b) => Number(isMachineLog(a)) - Number(isMachineLog(b)),
    )) {
      try {
        if (this.#keeps(present.filter((replica) => replica.name === name))) continue;
        const record = catalogue.findLast((each) => each.name === name);
        const isStored = stored.some((log) => log.name === name);
        const log = isStored ? selectLog(stored, name, source) : undefined;
        if (log !== undefined && record === undefined && (await this.#isOfOtherCluster(log)))
          continue;
        if (await this.#canMigrateTo(name)) await this.#restoreMigrated(name, log, record);
        else if (log !== undefined) await this.#restore(log, record?.identity ?? null);
        else throw new LogLogError('UNKNOWN_LOG', missingLogReason(source, name));
      } catch (error) {
        failed.push(name);
        this.#observer.onFailure?.({ log: name, error });
      }
    }
    return failed;
  }

  /** Whether the directory has the log already. No replica is ever overwritten. */
  #keeps(copies: readonly StoredLog[]): boolean {
    const unknown = copies.find(({ key = '' }) => this.#progress.earlierKeys.includes(key));
    if (unknown !== undefined) {
      const reason = `${unknown.location} has a copy from an earlier restore; adopt it, or remove that directory and repeat the command`;
      throw new LogLogError('DIRECTORY_NOT_EMPTY', reason);
    }
    const [kept] = copies;
    if (kept !== undefined)
      this.#observer.onWarning?.(`keeping the copy of log ${kept.name} in ${kept.location}`);
    return kept !== undefined;
  }

  /** For a log that the catalogue lacks. */
  async #isOfOtherCluster(log: StoredLog): Promise<boolean> {
    const { restored } = this.#progress;
    if (!('sourceLineage' in restored)) return false;
    const { source } = this.#request;
    const owner = await otherOwnerOf(this.#environment, source, restored.sourceLineage, log);
    if (owner !== undefined)
      this.#observer.onWarning?.(`skipping log ${log.name}, which belongs to ${owner}`);
    return owner !== undefined;
  }

  /** Whether this is a machine log, and the restored log that it belongs to still has the state of its machines. */
  async #canMigrateTo(name: string): Promise<boolean> {
    if (name === machineLogName) return this.#progress.hasMachines === true;
    if (!isMachineLog(name)) return false;
    const replicas = await storedReplicas(this.#environment.disk, this.#request.data);
    const origin = replicas.find((replica) => machineLogOf(replica.name) === name);
    const log = origin && (await readStoppedLog(this.#environment, origin.location));
    return log !== undefined && hasLeavingMachines(log.state);
  }

  /** The source may have been written before it had all of the new log. A copy that is damaged instead fails as usual. */
  async #restoreMigrated(
    name: string,
    log: StoredLog | undefined,
    record: LogRecord | undefined,
  ): Promise<void> {
    const { restored } = this.#progress;
    const unusable = new Error('the copy does not continue the restored log');
    const check = async ({ role }: LogState): Promise<void> => {
      const copied = role?.holds === 'machines' ? role.copied : undefined;
      // Without a record, the copy can be that of a later restore of the same log.
      const isUnlisted =
        name === machineLogName && record === undefined && 'sourceLineage' in restored;
      if (copied === undefined || (isUnlisted && copied.sourceLineage !== restored.sourceLineage))
        throw unusable;
    };
    try {
      if (log !== undefined && (await sourceAt(log.location).hasBegun(this.#environment)))
        return await this.#restore(log, record?.identity ?? null, check);
    } catch (error) {
      if (error !== unusable) throw error;
    }
    this.#observer.onWarning?.(
      `${this.#request.source} has no complete copy of log ${name} for this history; the state machines are restored as of the upgrade, and migrated again`,
    );
  }

  async #restore(
    log: StoredLog,
    identity: LogIdentity | null,
    beforeCompletion?: (state: LogState) => Promise<void>,
  ): Promise<void> {
    const { id, clusterName, data, until } = this.#request;
    const selection = identity === null ? {} : await this.#select(log, identity);
    const options = {
      id,
      clusterName,
      ...(until && { until }),
      ...selection,
      ...(beforeCompletion && { beforeCompletion }),
    };
    await addReplica(this.#environment, log, data, this.#observer, options);
  }

  async #select(
    { name, location }: StoredLog,
    identity: LogIdentity,
  ): Promise<Pick<LogOptions, 'clusterId' | 'lineage'>> {
    const selection = await sourceAt(location).select(this.#environment, name, identity, () =>
      this.#readLaterCatalogue(),
    );
    const { lineage = identity.lineage } = selection;
    if (lineage !== identity.lineage) {
      this.#observer.onWarning?.(
        `lineage ${identity.lineage} of log ${name} is no longer archived; restoring its successor ${lineage}`,
      );
    }
    return selection;
  }

  async #readLaterCatalogue(): Promise<Catalogue> {
    const { source, until } = this.#request;
    const { restored, catalogue } = this.#progress;
    if (until === undefined || !('sourceLineage' in restored)) return catalogue;
    this.#laterCatalogue ??= await withArchive(this.#environment, source, async (archive) => {
      const log = await chooseLineage(archive, restored.sourceLineage);
      return (await latestState(log)).catalogue;
    });
    return this.#laterCatalogue;
  }
}

async function addReplica(
  environment: RestoreEnvironment,
  log: StoredLog,
  data: string,
  observer: RestoreObserver,
  options: SourceRestoreOptions,
): Promise<void> {
  const beforeCompletion = async (state: LogState, result: RestoreResult): Promise<void> => {
    await options.beforeCompletion?.(state, result);
    if (endsBeforeRole(log.name, state)) throw endsBeforeRoleError(log.name, log.location);
  };
  const restored = await restoreReplica(environment, data, log.name, (directory) =>
    restoreLog(environment, log.location, directory, observer, { ...options, beforeCompletion }),
  );
  await observer.onRestored?.(log, restored);
}

function restoreLog(
  environment: RestoreEnvironment,
  source: string,
  directory: string,
  { track = untracked, onWarning }: RestoreObserver,
  options: SourceRestoreOptions,
): Promise<RestoreResult> {
  const beforeCompletion: SourceRestoreOptions['beforeCompletion'] = async (state, restored) => {
    const start =
      'firstOffset' in restored
        ? restored.firstOffset
        : ((await loadBase(environment.disk, directory))?.endOffset ?? 0);
    for (const reason of describeMissing(coverageOf(state, start)))
      onWarning?.(`${source}: ${reason}`);
    await options.beforeCompletion?.(state, restored);
  };
  return sourceAt(source).restore(environment, directory, { ...options, beforeCompletion }, track);
}
