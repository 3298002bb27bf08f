/** Schedules the uploads and deletions of one term. One step runs at a time, and appends never wait for it. */
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { auditEvictedPart, auditLocalPart, oldestIntactBase } from '../../archive/audit.js';
import { Cleanup } from '../../archive/cleanup.js';
import { HistoryConflict } from '../../archive/comparison.js';
import { Inventory } from '../../archive/inventory.js';
import { LocalPart } from '../../archive/local-part.js';
import type { Anchor } from '../../archive/segment-chain.js';
import { Uploader } from '../../archive/uploader.js';
import type { ArchiveState } from '../../log/archive-state.js';
import { encodeManifest } from '../../log/backup-manifest.js';
import { isLoss } from '../../log/corruption.js';
import { archiveOff } from '../../settings/options.js';
import type { LeaderContext } from './archive-context.js';
import { pendingChange, reconcileLocation } from './archive-location.js';
import { awaitingDefaultLog } from './archive-policy.js';
import type { SharedDirectory } from './shared-directory.js';

/** The pause after a failure doubles between these limits. */
const retryMsMin = 500;
const retryMsMax = 8000;

/** A new listing finds objects that were lost, or put back after a loss. */
const listIntervalMs = 3_600_000;
const listIntervalWithFaultMs = 60_000;

/** After an upload for a cut, the next cut has this much longer than the interval to ask for one. Otherwise each would cost two. */
const cutGraceMs = 3000;

const cleanupIntervalMs = 60_000;
const warningIntervalMs = 60_000;

export class UploadSession {
  readonly #context: LeaderContext;
  readonly #sharing: Pick<SharedDirectory, 'problem'>;
  #cleanup: Cleanup;
  /** The location that the following fields refer to. */
  #url: string | undefined;
  /** The latest listing, even if its audit has failed. */
  #inventory: Inventory | undefined;
  #uploader: Uploader | undefined;
  /** An offset after the `archive` batch: a restore needs the log at least up to that batch. */
  #manifestOffset: number | undefined;
  /** A cut waits for the log up to this offset. */
  #wantedOffset = 0;
  #running: Promise<void> | undefined;
  #failure: string | undefined;
  /** Describes a missing or wrong object of the evicted part. */
  #gap: string | undefined;
  /** Describes an object of another history. */
  #conflict: string | undefined;
  /** Consecutive failures. */
  #failures = 0;
  #hasRun = false;
  #hasWarned = false;
  /** Monotonic times. */
  readonly #dueMs = { retry: 0, list: 0, tail: 0, cleanup: 0, warning: 0 };

  constructor(context: LeaderContext, sharing: Pick<SharedDirectory, 'problem'>) {
    this.#context = context;
    this.#sharing = sharing;
    this.#cleanup = new Cleanup(context.deleteDelayMs);
  }

  get problem(): string | undefined {
    const fault = this.#failure ?? this.#conflict ?? this.#gap;
    return fault ?? this.#context.policy.dispute ?? this.#move ?? this.#sharing.problem;
  }

  /** Whether the location is disputed or about to change. Nothing is removed then. */
  get isUnsettled(): boolean {
    const { policy, store } = this.#context;
    const isChanging = store.tip.archive?.url !== this.#url;
    return isChanging || policy.dispute !== undefined || pendingChange(this.#context) !== undefined;
  }

  /** The offset up to which a restore returns the whole log; undefined if it would fail. */
  get restorableOffset(): number | undefined {
    return this.#gap === undefined ? this.uploader?.endOffset : undefined;
  }

  get #move(): string | undefined {
    const { store, identity } = this.#context;
    const { archive } = store.committed;
    const url = pendingChange(this.#context);
    if (url === undefined || url === archiveOff || archive === null) return undefined;
    const source = archive.lineage === identity.lineage ? '' : `lineage ${archive.lineage} at `;
    return `the log is being copied to ${url}; keep ${source}${archive.url} until that is complete`;
  }

  /** Undefined until the log can be restored from this lineage's objects. */
  get uploader(): Uploader | undefined {
    const inventory = this.#uploader?.inventory;
    return inventory?.has(inventory.bucket.names.manifest) === true ? this.#uploader : undefined;
  }

  /** An archive that loses objects is not trusted with the only copy of further segments. */
  get evictableOffset(): number {
    return this.#gap === undefined && !this.isUnsettled ? (this.uploader?.segmentsEnd ?? 0) : 0;
  }

  /** Called for every commit. */
  advance(): void {
    // Without an uploader, the attempts of each second suffice after the first.
    const isDue = this.#uploader?.hasCompleteSegment ?? !this.#hasRun;
    if (this.#running === undefined && isDue) this.run();
  }

  /** Starts whatever is due. */
  run(): void {
    if (!this.#isDue('retry')) return;
    this.#hasRun = true;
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

  /** Starts an upload up to `end`, and returns the archived offset. Undefined unless the log can be restored from `url`. */
  uploadUpTo(url: string, end: number): number | undefined {
    this.#wantedOffset = Math.max(this.#wantedOffset, end);
    const archived = url === this.#url ? this.uploader?.endOffset : undefined;
    if (archived === undefined || archived < end) this.run();
    return archived;
  }

  /** Requests a new listing if `isOutdated` or a gap was found, which a trim may have removed. */
  review(isOutdated: boolean): void {
    if (isOutdated || this.#gap !== undefined) this.#dueMs.list = 0;
  }

  /** The object has failed a comparison. It does not count as archived until an audit has examined it. */
  distrust(name: string): void {
    this.#inventory?.mark(name, 'suspect');
    this.#uploader = undefined;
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
    } else if (reason !== awaitingDefaultLog && this.#failures !== 1 && this.#isDue('warning')) {
      this.#hasWarned = true;
      this.#dueMs.warning = clock.monotonicMs() + warningIntervalMs;
      settings.logger.warn({ reason }, 'archiving failed; retrying');
    }
  }

  /** Does the most urgent task. Returns false if none is due. */
  async #step(): Promise<boolean> {
    const { store, identity, trimmer, checkLeading } = this.#context;
    checkLeading();
    const location = await reconcileLocation(this.#context);
    if (location === null) return false;
    if (location.url !== this.#url) this.#beginAt(location.url);
    this.#manifestOffset ??= store.commitOffset;
    const uploader = this.#uploader;
    if (this.#conflict !== undefined && !this.#isDue('list')) return false;
    if (
      uploader === undefined ||
      uploader.segmentsEnd < trimmer.firstOffset ||
      this.#isDue('list')
    ) {
      await this.#list(location);
    } else if (this.uploader === undefined && uploader.endOffset >= this.#manifestOffset) {
      const { inventory } = uploader;
      const manifest = encodeManifest({ ...identity, refusesEarlierReleases: true });
      await inventory.put(inventory.bucket.names.manifest, [manifest]);
    } else if (uploader.hasCompleteSegment) {
      const name = uploader.inventory.bucket.names.segment(uploader.segmentsEnd);
      if (await this.#isCurrent(uploader, name)) await this.#inTurn(() => uploader.uploadSegment());
      this.#dueMs.cleanup = 0;
    } else {
      return this.#uploadTailAndClean(uploader);
    }
    return true;
  }

  /** Both run in one step, so that neither a slow nor a failing one starves the other. */
  async #uploadTailAndClean(uploader: Uploader): Promise<boolean> {
    const { store, clock, settings, nowMs } = this.#context;
    const hasManifest = this.uploader !== undefined;
    const startMs = clock.monotonicMs();
    const isWanted = uploader.endOffset < this.#wantedOffset;
    const isTailDue = this.#isDue('tail') || !hasManifest || isWanted;
    const hasTail = isTailDue && uploader.endOffset < store.readableOffset;
    if (!hasTail && !this.#isDue('cleanup')) return false;
    if (hasTail) {
      const { prefix } = uploader.inventory.bucket.names;
      if (!(await this.#isCurrent(uploader, `${prefix}tail/`))) return true;
      await this.#inTurn(() => uploader.uploadTail());
      this.#dueMs.tail = startMs + settings.archiveIntervalMs + (isWanted ? cutGraceMs : 0);
      this.#dueMs.cleanup = 0;
      if (!hasManifest) return true;
    }
    const hasMore = await this.#cleanup.run(uploader, store.committed, nowMs());
    if (!hasMore) this.#dueMs.cleanup = startMs + cleanupIntervalMs;
    return true;
  }

  /** An upload must neither replace an object that was not audited, nor continue one that has disappeared. */
  async #isCurrent({ inventory }: Uploader, prefix: string): Promise<boolean> {
    if (await inventory.isCurrent(prefix)) return true;
    this.#dueMs.list = 0;
    return false;
  }

  #beginAt(url: string): void {
    this.#url = url;
    this.#inventory = undefined;
    this.#uploader = undefined;
    this.#manifestOffset = undefined;
    this.#gap = undefined;
    this.#conflict = undefined;
    this.#cleanup = new Cleanup(this.#context.deleteDelayMs);
  }

  #inTurn(upload: () => Promise<void>): Promise<void> {
    const { uploads, signal } = this.#context;
    return uploads.run(() => {
      signal.throwIfAborted();
      return upload();
    });
  }

  async #list(location: ArchiveState): Promise<void> {
    const { clock, buckets, signal } = this.#context;
    this.#inventory = await Inventory.list(await buckets.open(location, signal), this.#inventory);
    try {
      this.#uploader = await this.#audit(this.#inventory);
      this.#conflict = undefined;
    } catch (error) {
      // The previous listing may promise objects that are gone.
      this.#uploader = undefined;
      if (!(error instanceof HistoryConflict)) throw error;
      this.#conflict = error.message;
    }
    const isFaulty = (this.#conflict ?? this.#gap) !== undefined;
    this.#dueMs.list = clock.monotonicMs() + (isFaulty ? listIntervalWithFaultMs : listIntervalMs);
  }

  async #audit(inventory: Inventory): Promise<Uploader> {
    const { store, clock, history, trimmer } = this.#context;
    const local = new LocalPart(store, clock);
    const localOffset = trimmer.firstOffset;
    await auditLocalPart(inventory, local, localOffset);
    const base = inventory.bucket.names.base(localOffset);
    if (inventory.trustIn(base) !== 'proven')
      await inventory.put(base, [await history.base(localOffset)]);
    this.#gap = await this.#findGap(inventory, await local.placeAt(localOffset));
    return new Uploader(inventory, local, localOffset);
  }

  async #findGap(inventory: Inventory, origin: Anchor): Promise<string | undefined> {
    const { store, settings } = this.#context;
    try {
      await auditEvictedPart(inventory, origin, store.committed.firstOffset);
      return undefined;
    } catch (error) {
      if (!isLoss(error)) throw error;
      const log = settings.name === undefined ? '' : ` --log ${settings.name}`;
      const intact = await oldestIntactBase(inventory, origin, store.committed.firstOffset);
      return (
        `eviction is suspended: ${error.message}; put the object back, or give up the entries before offset ` +
        `${intact} with 'loglog trim ${intact}${log}'`
      );
    }
  }

  /** Throws UNAVAILABLE unless the segments before `offset` are archived, at an undisputed location. */
  requireArchived(offset: number): Uploader {
    const { uploader, problem = 'the upload is in progress' } = this;
    if (uploader !== undefined && offset <= uploader.segmentsEnd && !this.isUnsettled)
      return uploader;
    const reason = `cannot remove entries before offset ${offset} until they are archived`;
    throw new LogLogError('UNAVAILABLE', `${reason}: ${problem}`);
  }
}
