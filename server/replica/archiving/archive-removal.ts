/**
 * Orders the removal of archived entries. An eviction removes them from the disks, a trim also from the archive.
 * Both upload the base at their offset first, and neither passes the uploaded segments.
 */
import { asLogLogError, assert, LogLogError } from '../../../proto/errors.js';
import type { TrimReply } from '../../../proto/service.js';
import { holdsSegment } from '../../archive/audit.js';
import { downloadBase } from '../../archive/bucket.js';
import type { Inventory } from '../../archive/inventory.js';
import { LocalPart } from '../../archive/local-part.js';
import { readRun } from '../../archive/verified-run.js';
import type { EncodedBase } from '../../log/base.js';
import { encodeBase } from '../../log/base.js';
import { holdingCursors, isProtected } from '../../log/cursors.js';
import type { RemovalRequest } from '../space/removal-checks.js';
import { assertRemovable } from '../space/removal-checks.js';
import type { LeaderContext } from './archive-context.js';
import { CursorHistory, lowestProtected } from './cursor-history.js';
import { Expiry } from './expiry.js';
import type { UploadSession } from './upload-session.js';

/** The pause after a trim by age has failed. */
const retryMs = 10_000;

export class ArchiveRemoval {
  readonly #context: LeaderContext;
  readonly #uploads: UploadSession;
  readonly #expiry: Expiry;
  readonly #cursorExpiry: Expiry;
  readonly #cursorHistory: CursorHistory;
  #isTrimming = false;
  #expiryDueMs = 0;

  constructor(context: LeaderContext, uploads: UploadSession) {
    this.#context = context;
    this.#uploads = uploads;
    const ageMs = (): number => context.limits.confirmed('archiveRetainAgeMs');
    this.#expiry = new Expiry(context, ageMs);
    this.#cursorExpiry = new Expiry(context, () => 2 * ageMs());
    this.#cursorHistory = new CursorHistory(context);
  }

  /** Where `archiveRetainAgeMs` would trim the log if there were no cursors. */
  get expiredOffset(): number {
    return this.#expiry.offset;
  }

  /** Resolves when the eviction of the segments before `offset`, where one starts, is committed. */
  async evict(offset: number, request: RemovalRequest): Promise<void> {
    const { store, trimmer, orderer } = this.#context;
    const { inventory } = this.#uploads.requireArchived(offset);
    const base = await trimmer.baseAt(offset);
    if (base === undefined) return;
    await this.#confirmStored(inventory, offset);
    await inventory.put(inventory.bucket.names.base(offset), base.parts);
    this.#checkUnchanged(inventory, offset);
    const { archive } = store.tip;
    if (archive === null || offset <= trimmer.firstOffset || !request.isAllowed()) return;
    assertRemovable(store, 'evict', offset, request);
    this.#assertArchived(inventory, offset);
    await orderer.archive({ ...archive, evict: { offset, digest: base.digest } });
  }

  /** Like `Trimmer.trim`. Throws UNAVAILABLE while the entries are not archived; clients retry. */
  async trim(before: number, request: RemovalRequest): Promise<TrimReply> {
    const { store, trimmer, orderer, checkLeading } = this.#context;
    if (this.#isTrimming) throw new LogLogError('UNAVAILABLE', 'another trim is in progress');
    const offset = this.#segmentStart(before);
    if (offset <= store.tip.firstOffset) return { firstOffset: store.tip.firstOffset };
    const { inventory } = this.#uploads.requireArchived(offset);
    this.#isTrimming = true;
    try {
      const base = (await trimmer.baseAt(offset)) ?? (await this.#coldBase(inventory, offset));
      await inventory.put(inventory.bucket.names.base(offset), base.parts);
      this.#checkUnchanged(inventory, offset);
      if (!request.isAllowed()) return { firstOffset: store.tip.firstOffset };
      assertRemovable(store, 'trim', offset, request);
      this.#assertArchived(inventory, offset);
      await orderer.trim({ offset, digest: base.digest });
      this.#uploads.review(false);
      return { firstOffset: offset };
    } catch (error) {
      // The end of the term cancels requests. The client is to retry on the new leader.
      checkLeading();
      throw error;
    } finally {
      this.#isTrimming = false;
    }
  }

  /** Trims what is older than `archiveRetainAgeMs`. Called every second; never rejects. */
  async expire(): Promise<void> {
    const { settings, limits, clock, signal } = this.#context;
    const { logger } = settings;
    const archiveRetainAgeMs = limits.confirmed('archiveRetainAgeMs');
    if (archiveRetainAgeMs === Infinity || clock.monotonicMs() < this.#expiryDueMs) return;
    this.#expiryDueMs = Infinity;
    try {
      const before = await this.#dueOffset(archiveRetainAgeMs);
      if (before !== undefined) await this.#trimExpired(before, archiveRetainAgeMs);
      this.#expiryDueMs = 0;
    } catch (error) {
      this.#expiryDueMs = clock.monotonicMs() + retryMs;
      const { code, message: reason } = asLogLogError(error);
      if (!signal.aborted) logger.warn({ code, reason }, 'cannot remove old entries yet');
    }
  }

  async #trimExpired(before: number, ageMs: number): Promise<void> {
    const { settings, store } = this.#context;
    const { logger } = settings;
    const isAllowed = (): boolean =>
      this.#cursorHistory.isCurrent && before <= lowestProtected(store.tip.cursors);
    const previous = store.tip.firstOffset;
    const { firstOffset } = await this.trim(before, { by: 'retention', isAllowed });
    if (firstOffset === previous) return;
    logger.info({ firstOffset, reason: `archiveRetainAgeMs is ${ageMs}` }, 'removed old entries');
    const cursors = this.#cursorsBefore(firstOffset);
    if (cursors.length > 0) logger.warn({ cursors }, 'removed entries that a cursor has not read');
  }

  /** After the removal, a restore begins with the base at `offset`, and no disk has the segments before it. */
  #assertArchived(inventory: Inventory, offset: number): void {
    const { store, trimmer } = this.#context;
    const { names } = inventory.bucket;
    assert(store.tip.archive?.lineage === names.lineage, 'the log records this archive');
    assert(inventory.has(names.base(offset)), 'the base is archived before a removal');
    const { segments } = store.log;
    for (const [i, start] of segments.entries()) {
      if (start < trimmer.firstOffset || start >= offset) continue;
      const isWhole = inventory.segmentEnd(start) === segments[i + 1];
      assert(isWhole, 'a segment is archived before it leaves the disks');
    }
  }

  /** The objects are about to become the only copy, so they are read back. The next audit handles a mismatch. */
  async #confirmStored(inventory: Inventory, before: number): Promise<void> {
    const { store, clock } = this.#context;
    const { bucket } = inventory;
    const local = new LocalPart(store, clock);
    const boundaries = store.log.segments.filter((base) => base <= before);
    for (const [i, offset] of boundaries.slice(0, -1).entries()) {
      if (await holdsSegment(bucket, local, offset, boundaries[i + 1] ?? before)) continue;
      const name = bucket.names.segment(offset);
      this.#uploads.distrust(name);
      throw new LogLogError('UNAVAILABLE', `${bucket.store.url}/${name} differs from the log`);
    }
  }

  /** A move or a conflict may have begun while a removal was being prepared. */
  #checkUnchanged({ bucket }: Inventory, offset: number): void {
    this.#context.checkLeading();
    const { inventory } = this.#uploads.requireArchived(offset);
    if (inventory.bucket.store !== bucket.store)
      throw new LogLogError('UNAVAILABLE', 'the archive has moved; retry');
  }

  #segmentStart(offset: number): number {
    const { log, tip } = this.#context.store;
    if (offset <= tip.firstOffset) return offset;
    const local = log.segments.findLast((base) => base <= offset);
    if (local !== undefined) return local;
    const segments = this.#uploads.requireArchived(offset).inventory.all('segment');
    return segments.findLast((segment) => segment.offset <= offset)?.offset ?? 0;
  }

  /** Replays the segments after the nearest earlier base, at most those of one eviction. */
  async #coldBase(inventory: Inventory, offset: number): Promise<EncodedBase> {
    const { store, history, clock } = this.#context;
    const nearest = inventory.all('base').findLast((base) => base.offset <= offset)?.offset ?? 0;
    const from = Math.max(nearest, store.committed.firstOffset);
    const state = from === 0 ? store.genesis : (await downloadBase(inventory.bucket, from)).state;
    while (state.endOffset < offset) {
      await readRun(history.source, state.endOffset, state.place, offset, (...batch) =>
        state.apply(...batch),
      );
    }
    return encodeBase(state, () => new Promise((resolve) => clock.soon(resolve)));
  }

  /**
   * As with `retainAgeMs`, a protected cursor prevents a trim, and any other doubles the age. Protected cursors also
   * count with their earlier positions, which a restore to a point within the age needs.
   */
  async #dueOffset(ageMs: number): Promise<number | undefined> {
    const { uploader } = this.#uploads;
    if (uploader === undefined || this.#isTrimming || this.#uploads.isUnsettled) return undefined;
    await this.#expiry.update(uploader);
    await this.#cursorExpiry.update(uploader);
    const { tip } = this.#context.store;
    const { firstOffset } = tip;
    const limits = holdingCursors(tip).map(([name, offset]) =>
      isProtected(name) ? offset : Math.max(offset, this.#cursorExpiry.offset),
    );
    const allowed = Math.min(this.#expiry.offset, ...limits);
    const firstSegmentEnd = uploader.inventory.segmentEnd(firstOffset) ?? Infinity;
    if (allowed < firstSegmentEnd) return undefined;
    const bases = uploader.inventory.all('base').map(({ offset }) => offset);
    const oldestMs = this.#context.nowMs() - ageMs;
    const needed = await this.#cursorHistory.neededSince(oldestMs, this.#expiry.offset, bases);
    const before = Math.min(allowed, needed);
    return before >= firstSegmentEnd ? before : undefined;
  }

  #cursorsBefore(before: number): string[] {
    const cursors = holdingCursors(this.#context.store.tip);
    return cursors.filter(([, offset]) => offset < before).map(([name]) => name);
  }
}
