/** Runs the archive tasks while this node leads, and reports their progress. */
import { namedLogArchive } from '../../../common/parse/archive-url.js';
import { LogLogError } from '../../../proto/errors.js';
import type { SaveCursorRequest, TrimReply } from '../../../proto/service.js';
import type { ArchiveStatus } from '../../../proto/node-status.js';
import type { NodeReport } from '../../peers/peer-messages.js';
import type { RemovalRequest } from '../space/removal-checks.js';
import { manualTrim } from '../space/removal-checks.js';
import type { ArchiveContext } from './archive-context.js';
import type { ArchivePolicy } from './archive-policy.js';
import { ArchiveRemoval } from './archive-removal.js';
import { checkPacksKept } from './packs-cursor.js';
import { shardAgeProblem } from './shard-ages.js';
import { SharedDirectory } from './shared-directory.js';
import { UploadSession } from './upload-session.js';

/** How long a leader that shuts down waits for its last upload. */
export const flushMsMax = 1500;

/** A new leader reports no lag for this long, unless it has listed the archive or failed to. */
const unknownLagMsMax = 10_000;

interface Leadership {
  readonly term: number;
  readonly sinceMs: number;
  readonly ending: AbortController;
  readonly uploads: UploadSession;
  readonly removal: ArchiveRemoval;
}

export class Archiver {
  readonly #context: ArchiveContext;
  readonly #sharing: SharedDirectory;
  #leadership: Leadership | undefined;
  /** No unarchived batch is older than `timeMs`. `offset` is that of the batch it was read from. */
  #oldest: { offset: number | undefined; timeMs: number | undefined } = {
    offset: undefined,
    timeMs: undefined,
  };
  #reportedShardProblem: string | undefined;
  /** Where this log ends in the newest archived cut that this node has heard of. */
  #cutOffset: number | undefined;

  constructor(context: ArchiveContext) {
    this.#context = context;
    this.#sharing = new SharedDirectory(context);
  }

  get policy(): ArchivePolicy {
    return this.#context.policy;
  }

  /** Whether the log has an archive, or is to get one. Only archived entries are removed then. */
  get isEnabled(): boolean {
    return this.#context.policy.expectedUrl !== undefined;
  }

  /** Whether this node never writes to an archive, and so cannot remove archived entries. */
  get onlyReads(): boolean {
    return this.#context.settings.onlyReadsArchive === true;
  }

  /** Whether this node or a peer knows of an archive. */
  get isExpected(): boolean {
    const reports = [...this.#context.reports.values()];
    return this.isEnabled || reports.some(({ hasArchive }) => hasArchive === true);
  }

  /** The age at which entries leave the archive; Infinity if they never do, or there is none. */
  get retainAgeMs(): number {
    return this.isEnabled ? this.#context.limits.confirmed('archiveRetainAgeMs') : Infinity;
  }

  /** Whether this node leads, and the objects of this lineage suffice for a restore. */
  get isRestorable(): boolean {
    return this.#leadership?.uploads.restorableOffset !== undefined;
  }

  /** Undefined if every shard has the age of the default log. */
  get shardProblem(): string | undefined {
    return shardAgeProblem(this.#context.store.committed.catalogue, this.retainAgeMs);
  }

  /** What this node tells its peers. */
  get report(): NodeReport {
    const { archive } = this.#context.settings;
    const hasArchive = this.#context.store.tip.archive !== null;
    return {
      ...(archive !== undefined && { archive }),
      ...(hasArchive && { hasArchive }),
      ...this.#sharing.report,
    };
  }

  /** Retention may remove the segments before this offset from the disks. */
  get removableOffset(): number {
    if (this.isEnabled)
      return Math.min(this.#leadership?.uploads.evictableOffset ?? 0, this.#sharing.sharedOffset);
    return this.#context.policy.isKnown ? Infinity : 0;
  }

  get status(): ArchiveStatus | undefined {
    const url = this.#context.policy.expectedUrl;
    if (url === undefined) return undefined;
    const { store, nowMs } = this.#context;
    const common = { url, localOffset: store.log.firstOffset };
    const archivedOffset = this.#archivedOffset;
    if (archivedOffset === undefined) return common;
    const problem = this.#leadership?.uploads.problem;
    const lagBytes = Math.max(0, store.commitOffset - archivedOffset);
    const sinceMs = this.#oldest.timeMs ?? store.committed.lastTimeMs;
    const lagMs = lagBytes === 0 ? 0 : Math.max(0, nowMs() - sinceMs);
    return {
      ...common,
      archivedOffset,
      lagBytes,
      lagMs,
      expiredOffset: this.#leadership?.removal.expiredOffset ?? 0,
      ...(problem !== undefined && { problem }),
    };
  }

  /** Called when more is committed or durable, and when the role changes. */
  advance(): void {
    this.#review()?.uploads.advance();
  }

  /** Called every second. */
  tick(): void {
    this.#context.history.expire();
    const leadership = this.#review();
    this.#sharing.tick(leadership?.uploads.evictableOffset);
    if (leadership === undefined) return;
    leadership.uploads.run();
    void leadership.removal.expire();
    void this.#measureLag();
    this.#warnOfShards();
  }

  /** Trims the log, with or without an archive. */
  trim(before: number): Promise<TrimReply> {
    const { store, trimmer, settings } = this.#context;
    trimmer.checkTrim(before);
    const remover = this.isEnabled ? this.#removal() : trimmer;
    return remover.trim(before, manualTrim(store, before, settings.name));
  }

  /** Throws CONDITION_FAILED if this node leads, and the change of the cursor would release data of tiered streams. */
  checkCursor(request: SaveCursorRequest): void {
    if (this.#context.driver.leadingTerm !== null) checkPacksKept(this.#context, request);
  }

  evict(before: number, request: RemovalRequest): Promise<void> {
    return this.#removal().evict(before, request);
  }

  /**
   * Uploads the log up to `end` without waiting for the interval. Returns how far it can be restored, or undefined unless this
   * node archives it as a part of `clusterUrl`.
   */
  uploadUpTo(clusterUrl: string, end: number): number | undefined {
    const { name } = this.#context.settings;
    const url = name === undefined ? clusterUrl : namedLogArchive(clusterUrl, name);
    return this.#review()?.uploads.uploadUpTo(url, end);
  }

  noteCut(end: number): void {
    this.#cutOffset = Math.max(end, this.#cutOffset ?? 0);
  }

  /** Tries to upload the rest of the log before a shutdown. */
  async flush(): Promise<void> {
    const flushed = this.#review()?.uploads.flush();
    if (flushed === undefined) return;
    await new Promise<void>((resolve) => {
      const timer = this.#context.clock.after(flushMsMax, resolve);
      void flushed.then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  /** Trims what has expired, for a shutdown that may come before the first `tick`. Never rejects. */
  async expire(): Promise<void> {
    await this.#review()?.removal.expire();
  }

  /** Call after the Raft driver has stopped. */
  stop(): void {
    this.#review();
    this.#sharing.stop();
    this.#context.history.stop();
    this.#context.buckets.close();
  }

  #warnOfShards(): void {
    const reason = this.shardProblem;
    if (reason !== undefined && reason !== this.#reportedShardProblem)
      this.#context.settings.logger.warn({ reason }, 'shards have another archive retention age');
    this.#reportedShardProblem = reason;
  }

  #removal(): ArchiveRemoval {
    const leadership = this.#review();
    if (leadership !== undefined) return leadership.removal;
    throw new LogLogError('UNAVAILABLE', 'the leader has changed; retry');
  }

  /** Tasks start once the first batch of the term is committed: the recorded archive is final then. */
  #review(): Leadership | undefined {
    if (this.#leadership === undefined && !this.isEnabled) return undefined;
    if (this.onlyReads) return undefined;
    const { driver, store } = this.#context;
    const term = this.isEnabled ? driver.leadingTerm : null;
    if (this.#leadership?.term === term) return this.#leadership;
    this.#leadership?.ending.abort();
    const isReady = term === store.committed.lastTerm;
    this.#leadership = isReady ? this.#begin(term) : undefined;
    return this.#leadership;
  }

  #begin(term: number): Leadership {
    const { driver, members, clock } = this.#context;
    const ending = new AbortController();
    const { signal } = ending;
    const checkLeading = (): void => {
      if (signal.aborted || driver.leadingTerm !== term) throw members.notLeader();
    };
    const context = { ...this.#context, signal, checkLeading };
    const uploads = new UploadSession(context, this.#sharing);
    const removal = new ArchiveRemoval(context, uploads);
    this.#oldest = { offset: undefined, timeMs: undefined };
    return { term, sinceMs: clock.monotonicMs(), ending, uploads, removal };
  }

  /** Without a listing of a restorable archive, the whole local part counts as lag. */
  get #archivedOffset(): number | undefined {
    if (this.#leadership === undefined || !this.isEnabled) return undefined;
    const { store, clock, settings } = this.#context;
    const { uploads, sinceMs } = this.#leadership;
    // A restore of several logs ends at a cut, so what was uploaded after it counts as lag.
    const isAlone = settings.name === undefined && store.committed.catalogue.length === 0;
    const cutOffset = isAlone ? Infinity : this.#cutOffset;
    if (uploads.restorableOffset !== undefined && cutOffset !== undefined)
      return Math.min(uploads.restorableOffset, cutOffset);
    const isStarting =
      uploads.problem === undefined && clock.monotonicMs() - sinceMs < unknownLagMsMax;
    return isStarting ? undefined : store.log.firstOffset;
  }

  async #measureLag(): Promise<void> {
    const { store, history, nowMs } = this.#context;
    const offset = this.#archivedOffset;
    if (offset === undefined || offset === this.#oldest.offset) return;
    if (offset >= store.readableOffset) {
      this.#oldest = { offset: undefined, timeMs: nowMs() };
      return;
    }
    this.#oldest = { ...this.#oldest, offset };
    const oldest = this.#oldest;
    try {
      oldest.timeMs = Math.min(nowMs(), await history.timeAt(offset));
    } catch {
      // The uploader reads the same batch, and reports the error.
      oldest.offset = undefined;
    }
  }
}
