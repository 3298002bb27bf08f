/**
 * Removes the entries that snapshots have superseded, while this node leads. It reads the log behind the commit offset
 * up to the first entry of an application. The whole segments before that entry and before every cursor are trimmed, or
 * evicted if the log has an archive. A `space` batch first records that they have no entry of an application, which lets
 * readers and backups skip them.
 */
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { LogLogError } from '../../../proto/errors.js';
import { isTombstoneName } from '../../../proto/protective-cursors.js';
import type { Cursors } from '../../log/cursors.js';
import { machineCursors } from '../../log/cursors.js';
import { isTooLate } from '../../log/trim.js';
import type { Archiver } from '../archiving/archiver.js';
import type { Store } from '../store.js';
import type { Orderer } from '../write/orderer.js';
import type { ApplicationEntry } from './application-entries.js';
import { isKnownMachine, scanPage } from './application-entries.js';
import type { HistoryPolicy } from './history-policy.js';
import type { Trimmer } from './trimmer.js';

/** A commit starts a scan once this much is unread. It is then still in the cache of recent batches. */
const scanBytesMin = 2 ** 20;

/** Each trim may read what it removes, and frees nothing before that. */
const segmentsPerTrimMax = 16;

const retryMs = 5000;

/** The first thing in the log that must not be reclaimed. */
export type Hold = { readonly offset: number } & (
  | { readonly type: 'entry' | 'archive' }
  | { readonly type: 'cursor' | 'machine'; readonly name: string }
);

export interface ReclaimerParts {
  /** Absent for the default log. */
  readonly name: string | undefined;
  readonly policy: HistoryPolicy;
  readonly clock: Clock;
  readonly store: Store;
  readonly orderer: Pick<Orderer, 'problem' | 'space'>;
  readonly isLeading: () => boolean;
  readonly trimmer: Pick<Trimmer, 'trim' | 'firstOffset'>;
  readonly archiver: Pick<Archiver, 'isEnabled' | 'removableOffset' | 'evict'>;
  readonly logger: Logger;
  readonly onFailed: (error: unknown) => void;
}

export class Reclaimer {
  readonly #parts: ReclaimerParts;
  /** The local log has no entry of an application before this offset. */
  #scanned = 0;
  /** The entry at which the scan has stopped. */
  #found: ApplicationEntry | undefined;
  /** The cursors as of the last look; they are replaced whenever one changes. */
  #cursors: Cursors | undefined;
  #machines: { readonly cursors?: Cursors; readonly exist: boolean } = { exist: false };
  #isBusy = false;
  #pausedUntilMs = 0;

  constructor(parts: ReclaimerParts) {
    this.#parts = parts;
  }

  get hasMachines(): boolean {
    const { cursors } = this.#parts.store.tip;
    if (this.#machines.cursors !== cursors) {
      const exist = [...cursors.keys()].some(
        (name) => machineCursors.test(name) || isTombstoneName(name),
      );
      this.#machines = { cursors, exist };
    }
    return this.#machines.exist;
  }

  /** The entry of an application that the log cannot be reclaimed past, if one has been found. */
  get applicationEntry(): number | undefined {
    const { log, tip } = this.#parts.store;
    const found = this.#found;
    const isCurrent =
      found !== undefined &&
      found.offset >= log.firstOffset &&
      !isKnownMachine(tip.cursors, found.machine);
    return isCurrent ? found.offset : undefined;
  }

  /** What holds the log, in ascending order. */
  get holds(): Hold[] {
    const { store, archiver } = this.#parts;
    const holds: Hold[] = [];
    for (const [name, offset] of store.tip.cursors) {
      // Consumers and tiered streams can read evicted entries.
      if (machineCursors.test(name)) holds.push({ type: 'machine', name, offset });
      else if (!archiver.isEnabled) holds.push({ type: 'cursor', name, offset });
    }
    holds.push({ type: 'entry', offset: this.applicationEntry ?? Infinity });
    if (archiver.isEnabled) holds.push({ type: 'archive', offset: archiver.removableOffset });
    // A machine writes no snapshot while another hold has the same offset, so that one is the cause.
    holds.sort((a, b) => Number(a.type === 'machine') - Number(b.type === 'machine'));
    return holds.sort((a, b) => Number(a.offset > b.offset) - Number(a.offset < b.offset));
  }

  /** Whether segments are about to be removed. */
  get isTrimming(): boolean {
    const { store, trimmer, policy } = this.#parts;
    if (trimmer.firstOffset > store.log.firstOffset) return true;
    return policy.mode === 'reclaim' && this.#segmentBefore(Infinity) > store.log.firstOffset;
  }

  /** Called for every commit. */
  advance(): void {
    const { readableOffset, committed } = this.#parts.store;
    const isBehind = this.#found === undefined && readableOffset - this.#scanned >= scanBytesMin;
    if (committed.cursors !== this.#cursors || (isBehind && this.hasMachines)) this.look();
  }

  /** Called every second, and after each trim. */
  look(): void {
    const { clock, store, isLeading, onFailed } = this.#parts;
    if (this.#isBusy || !isLeading() || clock.monotonicMs() < this.#pausedUntilMs) return;
    this.#cursors = store.committed.cursors;
    if (!this.#isRecordDue && !(this.hasMachines && this.#isEnabled)) return;
    this.#isBusy = true;
    this.#run()
      .catch(onFailed)
      .finally(() => (this.#isBusy = false));
  }

  get #isEnabled(): boolean {
    const { policy, orderer } = this.#parts;
    return policy.mode === 'reclaim' && orderer.problem === undefined;
  }

  /** A cluster without machines or named logs records nothing, unless its history is to be kept. */
  get #isRecordDue(): boolean {
    const { policy, store, name } = this.#parts;
    if (name !== undefined || !policy.allowsBatches) return false;
    if (policy.keeper !== undefined) return store.tip.space?.reclaims !== false;
    if (policy.mode !== 'reclaim' || store.tip.space !== null) return false;
    return this.hasMachines || store.tip.catalogue.length > 0;
  }

  async #run(): Promise<void> {
    const { clock, store, orderer, policy, logger } = this.#parts;
    try {
      if (this.#isRecordDue) {
        const reclaims = policy.mode === 'reclaim';
        await orderer.space({ from: 0, to: 0, ...store.tip.space, reclaims });
      }
      while (this.#isEnabled && ((await this.#removeIfDue()) || (await this.#scan())));
    } catch (error) {
      if (!(error instanceof LogLogError) || error.code === 'DISK_FAILED') throw error;
      // Retention has overtaken the scan, or another leader continues.
      if (isTooLate(error) || orderer.problem !== undefined) return;
      this.#pausedUntilMs = clock.monotonicMs() + retryMs;
      logger.warn({ code: error.code, reason: error.message }, 'cannot remove old entries yet');
    }
  }

  /** Returns false if there is nothing to read. */
  async #scan(): Promise<boolean> {
    const { store, clock } = this.#parts;
    const offset = Math.max(this.#scanned, store.log.firstOffset);
    if (this.applicationEntry !== undefined || offset >= store.readableOffset) return false;
    const { next, found } = await scanPage(store, offset);
    this.#scanned = next;
    this.#found = found;
    if (store.readableOffset - next < scanBytesMin && !this.isTrimming) return false;
    await new Promise<void>((resolve) => clock.soon(resolve));
    return true;
  }

  /** The start of the last segment that begins before `limit` and before every hold. */
  #segmentBefore(limit: number): number {
    const { store, archiver } = this.#parts;
    const [{ offset: held } = { offset: 0 }] = this.holds;
    const end = Math.min(limit, held, store.readableOffset, archiver.removableOffset);
    return store.log.segments.slice(0, segmentsPerTrimMax + 1).findLast((base) => base <= end) ?? 0;
  }

  /** Returns whether a removal was committed. */
  async #removeIfDue(): Promise<boolean> {
    const { store, orderer, trimmer, archiver, logger } = this.#parts;
    const { firstOffset } = store.log;
    const before = this.#segmentBefore(Infinity);
    if (before <= firstOffset || before > this.#scanned || trimmer.firstOffset > firstOffset)
      return false;
    const evicts = archiver.isEnabled;
    const { from = 0, to = 0 } = store.tip.space ?? {};
    if (before > to)
      await orderer.space({
        reclaims: true,
        from: to >= firstOffset ? from : firstOffset,
        to: before,
      });
    // A cursor may be saved, or the policy changed, at any time before the trim is ordered.
    const isAllowed = (): boolean => this.#isEnabled && this.#segmentBefore(before) === before;
    if (!isAllowed() || evicts !== archiver.isEnabled) return false;
    if (evicts) await archiver.evict(before);
    else await trimmer.trim(before, isAllowed);
    if (trimmer.firstOffset < before) return false;
    logger.debug({ firstOffset: before }, 'reclaimed superseded entries');
    return true;
  }
}
