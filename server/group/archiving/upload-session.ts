/** Schedules the uploads and deletions of one term. One step runs at a time, and appends never wait for it. */
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { Cleanup } from '../../archive/cleanup.js';
import { Inventory } from '../../archive/inventory.js';
import { Uploader } from '../../archive/uploader.js';
import type { ArchiveState } from '../../log/archive-state.js';
import { encodeManifest } from '../../log/backup-manifest.js';
import type { LeaderContext } from './archive-context.js';
import { reconcileLocation } from './archive-location.js';

/** The pause after a failure doubles between these limits. */
const retryMsMin = 500;
const retryMsMax = 8000;

/** A new listing finds objects that were lost, or put back after a loss. */
const listIntervalMs = 3_600_000;
const listIntervalWithGapMs = 60_000;

const cleanupIntervalMs = 60_000;
const warningIntervalMs = 60_000;

export class UploadSession {
  readonly #context: LeaderContext;
  readonly #cleanup: Cleanup;
  #uploader: Uploader | undefined;
  /** An offset after the `archive` batch: a restore needs the log at least up to that batch. */
  #restorableOffset: number | undefined;
  #running: Promise<void> | undefined;
  #failure: string | undefined;
  /** Describes a missing object of the evicted part. */
  #gap: string | undefined;
  /** Consecutive failures. */
  #failures = 0;
  #hasWarned = false;
  /** Monotonic times. */
  readonly #dueMs = { retry: 0, list: 0, tail: 0, cleanup: 0, warning: 0 };

  constructor(context: LeaderContext) {
    this.#context = context;
    this.#cleanup = new Cleanup(context.deleteDelayMs);
  }

  get problem(): string | undefined {
    return this.#failure ?? this.#gap;
  }

  /** Undefined until the log can be restored from this lineage's objects. */
  get uploader(): Uploader | undefined {
    const inventory = this.#uploader?.inventory;
    return inventory?.has(inventory.bucket.names.manifest) === true ? this.#uploader : undefined;
  }

  /** An archive that loses objects is not trusted with the only copy of further segments. */
  get evictableOffset(): number {
    return this.#gap === undefined ? (this.uploader?.segmentsEnd ?? 0) : 0;
  }

  /** Called for every commit. */
  advance(): void {
    if (this.#running === undefined && (this.#uploader?.hasCompleteSegment ?? true)) this.run();
  }

  /** Starts whatever is due. */
  run(): void {
    if (!this.#isDue('retry')) return;
    this.#running ??= this.#runSteps().finally(() => (this.#running = undefined));
  }

  /** Uploads everything that is committed, without waiting for the interval. Never rejects. */
  async flush(): Promise<void> {
    await this.#running;
    this.#dueMs.tail = 0;
    this.#dueMs.retry = 0;
    this.run();
    await this.#running;
  }

  /** Requests a new listing if `isOutdated` or a gap was found, which a trim may have removed. */
  review(isOutdated: boolean): void {
    if (isOutdated || this.#gap !== undefined) this.#dueMs.list = 0;
  }

  #isDue(task: 'retry' | 'list' | 'tail' | 'cleanup' | 'warning'): boolean {
    return this.#context.clock.monotonicMs() >= this.#dueMs[task];
  }

  async #runSteps(): Promise<void> {
    const { clock, signal } = this.#context;
    // A commit is reported in the middle of a Raft step, where nothing may be proposed.
    await Promise.resolve();
    try {
      while (await this.#step()) this.#failure = undefined;
      this.#failure = undefined;
      this.#failures = 0;
    } catch (error) {
      if (signal.aborted) return;
      this.#failure = asLogLogError(error).message;
      this.#dueMs.retry =
        clock.monotonicMs() + Math.min(retryMsMin * 2 ** this.#failures, retryMsMax);
      this.#failures += 1;
    }
    this.#logProblem();
  }

  /** A single failure is routine, and not logged. */
  #logProblem(): void {
    const { clock, settings } = this.#context;
    const { problem: reason } = this;
    if (reason === undefined) {
      if (this.#hasWarned) settings.logger.info({}, 'archiving resumed');
      this.#hasWarned = false;
    } else if (this.#failures !== 1 && this.#isDue('warning')) {
      this.#hasWarned = true;
      this.#dueMs.warning = clock.monotonicMs() + warningIntervalMs;
      settings.logger.warn({ reason }, 'archiving failed; retrying');
    }
  }

  /** Does the most urgent task. Returns false if none is due. */
  async #step(): Promise<boolean> {
    const { store, clock, settings, identity, trimmer, nowMs, checkLeading } = this.#context;
    checkLeading();
    const location = await reconcileLocation(this.#context);
    if (location === null) return false;
    this.#restorableOffset ??= store.commitOffset;
    const uploader = this.#uploader;
    const hasManifest = this.uploader !== undefined;
    const startMs = clock.monotonicMs();
    const isTailDue = this.#isDue('tail') || !hasManifest;
    if (
      uploader === undefined ||
      uploader.segmentsEnd < trimmer.firstOffset ||
      this.#isDue('list')
    ) {
      this.#uploader = await this.#list(location);
    } else if (!hasManifest && uploader.endOffset >= this.#restorableOffset) {
      const { inventory } = uploader;
      await inventory.put(inventory.bucket.names.manifest, [encodeManifest(identity)]);
    } else if (uploader.hasCompleteSegment) {
      await this.#inTurn(() => uploader.uploadSegment());
      this.#dueMs.cleanup = 0;
    } else {
      // Both run in one step, so that neither a slow nor a failing one starves the other.
      const hasTail = isTailDue && uploader.endOffset < store.readableOffset;
      if (!hasTail && !this.#isDue('cleanup')) return false;
      if (hasTail) {
        await this.#inTurn(() => uploader.uploadTail());
        this.#dueMs.tail = startMs + settings.archiveIntervalMs;
        this.#dueMs.cleanup = 0;
        if (!hasManifest) return true;
      }
      const hasMore = await this.#cleanup.run(uploader, store.committed, nowMs());
      if (!hasMore) this.#dueMs.cleanup = startMs + cleanupIntervalMs;
    }
    return true;
  }

  #inTurn(upload: () => Promise<void>): Promise<void> {
    const { uploads, signal } = this.#context;
    return uploads.run(() => {
      signal.throwIfAborted();
      return upload();
    });
  }

  async #list(location: ArchiveState): Promise<Uploader> {
    const { store, clock, history, buckets, trimmer, signal } = this.#context;
    const localOffset = trimmer.firstOffset;
    const { firstOffset } = store.committed;
    const inventory = await Inventory.list(await buckets.open(location, signal));
    const base = inventory.bucket.names.base(localOffset);
    if (!inventory.has(base)) await inventory.put(base, [await history.base(localOffset)]);
    const missing = inventory.firstMissing(firstOffset, localOffset);
    this.#gap =
      missing &&
      `${location.url}/${missing} is missing, so eviction is suspended; put the object back, or give up the evicted entries with 'loglog trim ${localOffset}'`;
    this.#dueMs.list =
      clock.monotonicMs() + (missing === undefined ? listIntervalMs : listIntervalWithGapMs);
    return new Uploader(inventory, store, clock, trimmer.firstOffset);
  }

  /** Throws UNAVAILABLE unless the segments before `offset` are archived. */
  requireArchived(offset: number): Uploader {
    const { uploader, problem = 'the upload is in progress' } = this;
    if (uploader !== undefined && offset <= uploader.segmentsEnd) return uploader;
    const reason = `cannot remove entries before offset ${offset} until they are archived`;
    throw new LogLogError('UNAVAILABLE', `${reason}: ${problem}`);
  }
}
