/** Chooses the copy of each named log that belongs to a restored default log, and writes it as a replica. */
import { LogLogError } from '../../proto/errors.js';
import type { Cut } from '../../proto/logs.js';
import { isMachineLog, machineLogName, machineLogOf } from '../../proto/machine-log.js';
import type { Catalogue, LogIdentity } from '../log/catalogue.js';
import { isLive, logsInCatalogue } from '../log/catalogue.js';
import type { LogState } from '../log/log-state.js';
import { coverageOf, describeMissing } from '../log/machine-coverage.js';
import { hasLeavingMachines } from '../log/role.js';
import { latestState } from './archive-restore.js';
import { withArchive } from './archive-source.js';
import { chooseLineage } from './archived-lineages.js';
import type { RestoredCopy } from './backup.js';
import { enclosingBackup } from './backup-replacement.js';
import type { NewLineage } from './lineage.js';
import { beginLineage } from './lineage.js';
import { otherOwnerOf } from './log-owners.js';
import type { LogOptions, RestoreEnvironment, RestoreResult, Track } from './log-sources.js';
import { missingLogReason, sourceAt, storedLogs, untracked } from './log-sources.js';
import { endsBeforeRole, endsBeforeRoleError } from './machine-logs.js';
import type { NodeNames, StoredLog } from './named-logs.js';
import { restoreReplica, selectLog } from './named-logs.js';
import type { ClusterObserver, NamedLogSource, Provided } from './new-cluster.js';

export interface RestoreRequest extends NodeNames, Pick<LogOptions, 'lineage' | 'from' | 'until'> {
  /** An archive URL or the directory of a backup. */
  readonly source: string;
  readonly data: string;
  /** The operator's choice between the newest cut and all that each log has. */
  readonly upTo?: 'cut' | 'end';
  /** Restores only the default log, beside the replicas that the directory has. */
  readonly keepsNamedLogs?: boolean;
  /** Completes the restore although a named log has failed. */
  readonly acceptPartial?: boolean | undefined;
}

export interface RestoreObserver extends ClusterObserver {
  readonly track?: Track;
}

export interface WrittenLog extends RestoredCopy<RestoreResult> {
  readonly lineage: NewLineage;
}

/** Copies one log into an empty directory. The caller begins its lineage. */
export async function copyLog(
  environment: RestoreEnvironment,
  { id: nodeId, clusterName }: NodeNames,
  location: string,
  directory: string,
  options: LogOptions,
  { track = untracked, onWarning }: RestoreObserver,
): Promise<WrittenLog> {
  const copy = await sourceAt(location).copy(environment, directory, options, track);
  const { manifest, state, firstOffset, archive } = copy;
  for (const reason of describeMissing(coverageOf(state, firstOffset)))
    onWarning?.(`${location}: ${reason}`);
  const cluster = { ...manifest, clusterName, nodeId };
  return { ...copy, lineage: { cluster, ...(archive && { archive }) } };
}

/** Adds an unregistered replica, unless `check` throws. The caller holds the lock on the data directory. */
export function addReplica(
  environment: RestoreEnvironment,
  request: RestoreRequest,
  { name, location }: StoredLog,
  options: LogOptions & { readonly check?: ((state: LogState) => void) | undefined },
  observer: RestoreObserver,
): Promise<WrittenLog & { readonly key: string }> {
  return restoreReplica(environment, request.data, name, async (directory) => {
    const written = await copyLog(environment, request, location, directory, options, observer);
    options.check?.(written.state);
    if (endsBeforeRole(name, written.state)) throw endsBeforeRoleError(name, location);
    await beginLineage(environment, directory, written.lineage);
    return written;
  });
}

export class RestoredReplicas {
  /** When the last batch of the logs so far was written. */
  lastTimeMs: number;
  readonly #environment: RestoreEnvironment;
  readonly #request: RestoreRequest;
  readonly #catalogue: Catalogue;
  /** Absent for a backup. */
  readonly #sourceLineage: number | undefined;
  readonly #cut: Cut | undefined;
  readonly #observer: RestoreObserver;
  /** The machine logs that a migration can create again, because the restored log that they belong to still has the machines. */
  readonly #migratable = new Set<string>();
  #laterCatalogue: Catalogue | undefined;

  constructor(
    environment: RestoreEnvironment,
    request: RestoreRequest,
    { state, archive }: WrittenLog,
    cut: Cut | undefined,
    observer: RestoreObserver,
  ) {
    this.#environment = environment;
    this.#request = request;
    this.#catalogue = state.catalogue;
    this.#sourceLineage = archive?.lineage;
    this.#cut = cut;
    this.#observer = observer;
    this.lastTimeMs = state.lastTimeMs;
    if (hasLeavingMachines(state)) this.#migratable.add(machineLogName);
  }

  /** Machine logs come last, because what one may lack depends on the log that its machines came from. */
  async sources(): Promise<NamedLogSource[]> {
    const stored = await storedLogs(this.#environment, this.#request.source);
    const logs = [...logsInCatalogue(this.#catalogue), ...(await this.#newerLogs(stored))];
    return [...new Set(logs.map(({ name }) => name))]
      .toSorted((a, b) => Number(isMachineLog(a)) - Number(isMachineLog(b)))
      .map((name) => ({ name, provide: () => this.#provide(name, stored) }));
  }

  /** Without a cut, a log can be newer than the catalogue in the source. */
  async #newerLogs(stored: readonly StoredLog[]): Promise<StoredLog[]> {
    const { source, until } = this.#request;
    const enclosing = await enclosingBackup(this.#environment.disk, source);
    if ((this.#cut ?? until ?? enclosing) !== undefined) return [];
    return stored.filter(({ name }) => {
      const record = this.#catalogue.findLast((each) => each.name === name);
      return record === undefined || isLive(record);
    });
  }

  async #provide(name: string, stored: readonly StoredLog[]): Promise<Provided> {
    const { source } = this.#request;
    const record = this.#catalogue.findLast((each) => each.name === name);
    const identity = record?.identity ?? null;
    const isStored = stored.some((log) => log.name === name);
    const log = isStored ? selectLog(stored, name, source) : undefined;
    if (log !== undefined && record === undefined && (await this.#isOfOtherCluster(log)))
      return 'none';
    if (this.#migratable.has(name)) return this.#restoreMigrated(name, log, identity);
    if (log === undefined) throw new LogLogError('UNKNOWN_LOG', missingLogReason(source, name));
    return this.#restore(log, identity);
  }

  /** For a log that the catalogue lacks. */
  async #isOfOtherCluster(log: StoredLog): Promise<boolean> {
    if (this.#sourceLineage === undefined) return false;
    const { source } = this.#request;
    const owner = await otherOwnerOf(this.#environment, source, this.#sourceLineage, log);
    if (owner !== undefined)
      this.#observer.onWarning?.(`skipping log ${log.name}, which belongs to ${owner}`);
    return owner !== undefined;
  }

  /** The source may have been written before it had all of the new log. A copy that is damaged instead fails as usual. */
  async #restoreMigrated(
    name: string,
    log: StoredLog | undefined,
    identity: LogIdentity | null,
  ): Promise<Provided> {
    const unusable = new Error('the copy does not continue the restored log');
    // Without a record, the copy can be that of a later restore of the same log.
    const isUnlisted = name === machineLogName && !this.#catalogue.some((log) => log.name === name);
    const check = ({ role }: LogState): void => {
      const copied = role?.holds === 'machines' ? role.copied : undefined;
      if (copied === undefined) throw unusable;
      const { sourceLineage } = copied;
      if (isUnlisted && sourceLineage !== (this.#sourceLineage ?? sourceLineage)) throw unusable;
    };
    try {
      if (log !== undefined && (await sourceAt(log.location).hasBegun(this.#environment)))
        return await this.#restore(log, identity, check);
    } catch (error) {
      if (error !== unusable) throw error;
    }
    this.#observer.onWarning?.(
      `${this.#request.source} has no complete copy of log ${name} for this history; the state machines are restored as of the upgrade, and migrated again`,
    );
    return 'none';
  }

  async #restore(
    log: StoredLog,
    identity: LogIdentity | null,
    check?: (state: LogState) => void,
  ): Promise<Provided> {
    const { until } = this.#request;
    const cut = this.#cut?.logs.find(({ name }) => name === log.name);
    const selection = identity === null ? {} : await this.#select(log, identity);
    const options = { ...(until && { until }), ...(cut && { cut }), ...selection, check };
    const written = await addReplica(
      this.#environment,
      this.#request,
      log,
      options,
      this.#observer,
    );
    const { key, state } = written;
    this.lastTimeMs = Math.max(this.lastTimeMs, state.lastTimeMs);
    if (hasLeavingMachines(state)) this.#migratable.add(machineLogOf(log.name));
    return { key };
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
    if (until === undefined || this.#sourceLineage === undefined) return this.#catalogue;
    this.#laterCatalogue ??= await withArchive(this.#environment, source, async (archive) => {
      const log = await chooseLineage(archive, this.#sourceLineage);
      return (await latestState(log)).catalogue;
    });
    return this.#laterCatalogue;
  }
}
