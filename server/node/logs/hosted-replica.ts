/** The life cycle of one directory below `logs/`: it is created, opened, stopped and removed as the catalogue says. */
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { hasIdentity } from '../../identity/identity.js';
import type { ReplicaDirectory, ReplicaLabel } from '../../identity/replica-label.js';
import { removeReplica, saveLabel } from '../../identity/replica-label.js';
import type { Catalogue, LogRecord } from '../../log/catalogue.js';
import { findByName, findRecord, isLive, isSettled, predates } from '../../log/catalogue.js';
import type { ReplicaReport } from '../../peers/host-report.js';
import { lostState } from '../../peers/host-report.js';
import { CommitConflict } from '../../replica/commit-conflict.js';
import { isSameRetention } from './catalogue-changes.js';
import type { ReplicaContext } from './running-replica.js';
import { isMachineLog, machineLogName } from '../../../proto/machine-log.js';
import type { Replica } from '../../replica/replica.js';
import { awaitArchiveMove, writeMachineLog } from './machine-log-copy.js';
import { RunningReplica } from './running-replica.js';

/** The time that an operator has to copy the files of a log that was deleted by mistake. */
export const deletionDelayMs = 3_600_000;

const fullDiskRetryMs = 4000;

/** The delay doubles with each other failure, because opening a damaged replica can read much of its log. */
const retryMsMin = 10_000;
const retryMsMax = 300_000;

export interface HostContext extends ReplicaContext {
  /** The cluster's time. */
  readonly nowMs: () => number;
  /** The local replica of the named log with this key, or of the default log. */
  readonly findSource: (key: string | undefined) => Replica | undefined;
  readonly onFailed: (replica: HostedReplica, error: LogLogError) => void;
}

export class HostedReplica {
  readonly key: string;
  running: RunningReplica | undefined;
  isRemoved = false;
  readonly #directory: string;
  readonly #context: HostContext;
  /** As it is on disk. */
  #label: ReplicaLabel | undefined;
  /** From the latest linearizable read; undefined before the first one, and if the catalogue is older than the label. */
  #record: LogRecord | undefined;
  /** The latest linearizable read; undefined before the first one. */
  #catalogue: Catalogue | undefined;
  #failure: LogLogError | undefined;
  #retryDueMs = 0;
  #retryMs = retryMsMin;
  #opening: AbortController | undefined;
  /** Steps run one at a time. */
  #work: Promise<void> | undefined;
  #isStopped = false;

  constructor({ key, directory, label }: ReplicaDirectory, context: HostContext) {
    this.key = key;
    this.#directory = directory;
    this.#label = label;
    this.#context = context;
  }

  get record(): LogRecord | undefined {
    return this.#record ?? this.#label?.record;
  }

  get name(): string | undefined {
    return this.record?.name ?? this.#label?.name;
  }

  /** Resolves when the current step has ended, such as the opening of the replica. */
  get settled(): Promise<void> | undefined {
    return this.#work;
  }

  /**
   * Whether the label may come from another catalogue, as when `logs/` remains of a restore on this host alone. Such a
   * copy has the ID of the cluster's log, and would take its writes.
   */
  get isForeign(): boolean {
    const saved = this.#label?.record;
    const { local, epoch } = this.#context.catalogue;
    const current = this.#catalogue;
    if (saved === undefined || this.#record !== undefined) return false;
    if (findRecord(current ?? local, this.key) !== undefined) return false;
    return current === undefined
      ? saved.epoch !== epoch
      : findByName(current, saved.name) !== undefined;
  }

  /** The open replica, if it is the one that the catalogue has registered. */
  get serving(): RunningReplica | undefined {
    const { record, running } = this;
    if (record === undefined || !isLive(record) || this.isForeign) return undefined;
    return record.identity?.lineage === running?.replica.identity.lineage ? running : undefined;
  }

  /** False once the replica counts toward a quorum of its log, and if it has failed. */
  get isJoining(): boolean {
    if (this.#failure !== undefined) return false;
    const replica = this.running?.replica;
    return replica?.hasJoined !== true || replica.control.readiness.fault !== undefined;
  }

  get report(): ReplicaReport | undefined {
    const { key, name, running, record } = this;
    if (name === undefined || (record !== undefined && !isLive(record))) return undefined;
    const store = running?.replica.control.store;
    const isLost = record?.state === 'ready' && running?.replica.control.driver.admitted === false;
    // No client can ask the replica of a log that is being created for its status.
    const stalled = record?.state === 'creating' ? running?.replica.control.orderer.stalled : null;
    const problem =
      this.#failure?.message ?? stalled ?? (isLost ? lostState : running?.mover.problem);
    const leading = running?.leading;
    const unlisted = this.#record === undefined && record && { record: JSON.stringify(record) };
    return {
      key,
      name,
      running: running !== undefined,
      firstOffset: store?.log.firstOffset ?? 0,
      commitOffset: store?.commitOffset ?? 0,
      pinnedTerm: running?.pinnedTerm ?? 0,
      ...(problem !== undefined && { problem }),
      ...(leading !== undefined && { leading: { ...leading, ...unlisted } }),
    };
  }

  /** Starts whatever is due. Called after each change, and every second. */
  review(current: Catalogue | undefined): void {
    if (this.#isStopped || this.isRemoved) return;
    this.#catalogue = current;
    const listed = findRecord(current ?? [], this.key);
    // An earlier retention would trim the log, and an earlier state could undo its deletion.
    const saved = this.#label?.record;
    const record =
      listed && saved && predates(listed, saved, this.#context.catalogue.epoch)
        ? undefined
        : listed;
    this.#record = record;
    if (record !== undefined && this.#mustStop(record)) this.#opening?.abort();
    if (record !== undefined) {
      this.running?.mover.run().catch((error: unknown) => this.#fail(error));
      this.running?.followUpgrade();
      this.running?.separation.review();
    }
    this.#work ??= this.#step(record)
      .catch((error: unknown) => this.#fail(error))
      .finally(() => {
        this.#work = undefined;
        if (this.#record !== record) this.review(this.#catalogue);
      });
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#opening?.abort();
    await this.#close();
  }

  /** Resolves when nothing uses the directory. A pending catalogue read ends only when the default log stops. */
  async stopped(): Promise<void> {
    await this.#work;
    await this.#close();
  }

  #mustStop(record: LogRecord): boolean {
    return !isLive(record) || this.#hasMovedAway(record);
  }

  #hasMovedAway(record: LogRecord): boolean {
    const { catalogue, settings } = this.#context;
    return isSettled(record, catalogue.epoch) && !record.holders.includes(settings.id);
  }

  async #step(record: LogRecord | undefined): Promise<void> {
    // Not even a restored catalogue brings back a lineage that was given up.
    if (this.#label?.record?.state === 'replaced') return;
    if (record !== undefined && this.#mustStop(record)) return this.#retire(record);
    if (this.#failure !== undefined) {
      if (this.running?.replica.hasFailed === true) await this.#close();
      if (this.#context.clock.monotonicMs() < this.#retryDueMs) return;
      this.#failure = undefined;
    }
    const { running } = this;
    if (record && running && !isSameRetention(record.retention, running.retention))
      await this.#close();
    if (running === undefined) await this.#checkNotLost(record ?? this.#label?.record);
    try {
      if (record !== undefined) await this.#saveLabel(record);
    } finally {
      // An existing replica must serve reads and trims on a full disk.
      if (this.running === undefined && this.#label !== undefined)
        await this.#open(this.#label, record);
    }
  }

  /** Without a replica on another node, an empty one of the reserved log would wait forever to be admitted. */
  async #checkNotLost(record: LogRecord | undefined): Promise<void> {
    const { disk, catalogue } = this.#context;
    if (record?.name !== machineLogName || !isSettled(record, catalogue.epoch)) return;
    if (record.holders.length > 1 || (await hasIdentity(disk, this.#directory))) return;
    const message =
      `${this.#directory} is missing or has lost its identity, and no other node has its streams, keys, jobs and state machines; ` +
      `put it back, or restore a backup or an archive with 'loglog restore --log ${machineLogName}'; ` +
      `without one, save the stores with 'loglog salvage --log ${machineLogName}'`;
    throw new LogLogError('DATA_CORRUPT', message);
  }

  async #saveLabel(record: LogRecord): Promise<void> {
    const { revision, changedMs } = this.#label?.record ?? {};
    if (revision === record.revision && changedMs === record.changedMs) return;
    const { disk } = this.#context;
    const label = { name: record.name, record };
    await disk.makeDirectory(this.#directory);
    await saveLabel(disk, this.#directory, label);
    this.#label = label;
    // If the start of the log is damaged later, the checkpoint still names the members that can repair it.
    await this.running?.replica.control.store.saveCheckpoint();
  }

  async #open(saved: ReplicaLabel, current: LogRecord | undefined): Promise<void> {
    const { disk, catalogue, settings, onChange } = this.#context;
    const label = current === undefined ? saved : { name: current.name, record: current };
    if (label.record !== undefined && !isLive(label.record)) return;
    const bootstraps =
      current !== undefined && isBootstrapper(current, settings.id, catalogue.epoch);
    const isUnborn = label.record?.identity === null && !(await hasIdentity(disk, this.#directory));
    if (this.#isStopped || (isUnborn && !bootstraps)) return;
    this.#opening = new AbortController();
    const { signal } = this.#opening;
    const request = { key: this.key, directory: this.#directory, label, bootstraps, signal };
    try {
      if (isUnborn && isMachineLog(label.name)) await this.#writeMachineLog(label.record, signal);
      this.running = await RunningReplica.open(request, this.#context);
    } catch (error) {
      if (signal.aborted && error === signal.reason) return;
      throw error;
    }
    void this.running.replica.failed.then((error) => this.#fail(error));
    onChange();
  }

  async #writeMachineLog(record: LogRecord | undefined, signal: AbortSignal): Promise<void> {
    const source = this.#context.findSource(record?.source);
    if (source === undefined)
      throw new LogLogError(
        'UNAVAILABLE',
        'the log of the state machines is not open on this node',
      );
    await awaitArchiveMove(this.#context, source, signal);
    await writeMachineLog(this.#context, this.#directory, source, signal);
  }

  async #retire(record: LogRecord): Promise<void> {
    const { catalogue, nowMs, settings } = this.#context;
    // An abandoned copy of a machine log has never been served, and its source is intact.
    const isAbandoned = record.state === 'deleted' && record.identity === null;
    const isEmpty = isAbandoned || this.running?.replica.control.store.endOffset === 0;
    await this.#close();
    if (isLive(record)) {
      // The log may have been moved back since the record was read, and counted on this replica until it stopped.
      const current = findRecord((await catalogue.tryCurrent()) ?? [], this.key);
      if (current !== undefined && this.#hasMovedAway(current)) await this.#remove(record);
    } else if (
      isEmpty ||
      (record.state === 'deleted' && nowMs() - record.changedMs >= deletionDelayMs)
    ) {
      await this.#remove(record);
    } else {
      await this.#saveLabel(record);
      if (record.state === 'deleted') return;
      settings.logger.warn(
        { log: record.name, directory: this.#directory },
        'a restored copy has replaced this replica; remove its directory when it is no longer needed',
      );
    }
  }

  async #remove({ name }: LogRecord): Promise<void> {
    const { disk, settings, onChange } = this.#context;
    await removeReplica(disk, settings.directory, this.key);
    this.isRemoved = true;
    settings.logger.info({ log: name, directory: this.#directory }, 'removed a replica');
    onChange();
  }

  async #close(): Promise<void> {
    const { running } = this;
    if (running === undefined) return;
    this.running = undefined;
    this.#context.onChange();
    await running.stop();
  }

  #nextRetryMs(error: LogLogError): number {
    // The replica may hold the last copy of committed entries, which the leader's log could replace.
    if (error instanceof CommitConflict) return Infinity;
    const { code } = error;
    if (code === 'RESOURCE_EXHAUSTED') return fullDiskRetryMs;
    // The source of a copy is not ready yet.
    if (code === 'UNAVAILABLE') return 0;
    // A failed sync is never retried, and a failed assertion may concern state that the replicas share.
    if (code === 'DISK_FAILED' || code === 'INTERNAL') return Infinity;
    const delayMs = this.#retryMs;
    this.#retryMs = Math.min(2 * delayMs, retryMsMax);
    return delayMs;
  }

  #fail(cause: unknown): void {
    const error = asLogLogError(cause);
    if (error.code === this.#failure?.code) return;
    this.#failure = error;
    const { clock, settings, onFailed, onChange } = this.#context;
    this.#retryDueMs = clock.monotonicMs() + this.#nextRetryMs(error);
    const fields = {
      log: this.name,
      code: error.code,
      reason: error.message,
    };
    settings.logger.error(fields, 'a replica has failed');
    onFailed(this, error);
    onChange();
  }
}

/** A restored catalogue may predate the log's entries, so it never starts a log again. */
export function isBootstrapper(record: LogRecord, node: string, epoch: number): boolean {
  return record.identity === null && record.holders[0] === node && record.epoch === epoch;
}
