/**
 * Trims the log. The leader computes the base where the log is to begin, and orders a `trim` batch with its
 * digest. When that is committed and on its own disk, each node computes the same base, and only then
 * deletes what is before it. Nodes execute an eviction (archiving/archive-removal.ts) in the same way.
 */
import type { Clock, Timer } from '../../../common/clock.js';
import { identifyAcrossCopies } from '../../../proto/copies.js';
import { assert, LogLogError } from '../../../proto/errors.js';
import type { TrimReply } from '../../../proto/service.js';
import type { Logger } from '../../../common/logger.js';
import type { BaseFile, EncodedBase } from '../../log/base.js';
import {
  dropBasesBefore,
  encodeBase,
  hasBase,
  loadBase,
  saveBase,
  stateAt,
} from '../../log/base.js';
import { isLoss } from '../../log/corruption.js';
import type { Place } from '../../log/scan.js';
import type { Trim } from '../../log/trim.js';
import type { BaseTransfer } from '../base-transfer.js';
import type { Orderer } from '../write/orderer.js';
import type { Store } from '../store.js';
import type { RemovalRequest } from './removal-checks.js';
import { assertRemovable } from './removal-checks.js';
import type { TrimGrace } from './trim-grace.js';
import type { LogState } from '../../log/log-state.js';

/** Before a base that could not be computed is tried again. */
const retryMs = 1000;

/** Between two looks at a trim that waits for readers. */
const gracePollMs = 50;

interface Computed extends EncodedBase {
  readonly place: Place;
}

/** A trim, and a commit offset that includes its batch. */
interface CommittedTrim {
  readonly trim: Trim;
  readonly end: number;
}

export interface TrimmerParts {
  readonly clock: Clock;
  readonly store: Store;
  readonly lineage: number;
  readonly orderer: Pick<Orderer, 'problem' | 'trim'>;
  readonly bases: Pick<BaseTransfer, 'forTrim'>;
  readonly grace: Pick<TrimGrace, 'delays'>;
  readonly logger: Logger;
  /** The log begins at this place now. */
  readonly onTrimmed: (origin: Place) => void;
  readonly onFailed: (error: unknown) => void;
}

export class Trimmer {
  readonly #parts: TrimmerParts;
  /** The newest base that was computed. */
  #computed: Computed | null = null;
  /** The newest trim that is committed. */
  #committed: CommittedTrim | null = null;
  #isRunning = false;
  #isDelayed = false;
  /** Whether the warning about a trim that a full disk blocks has been logged. */
  #isBlocked = false;
  /** What reads or deletes old segments; never rejects. */
  #last: Promise<unknown> = Promise.resolve();
  #retry: Timer | null = null;
  #isStopped = false;

  constructor(parts: TrimmerParts) {
    this.#parts = parts;
  }

  /**
   * Gives up the segments that end at or before `before`. Resolves when that is committed. Throws NOT_LEADER,
   * NO_LEADER, OFFSET_INVALID, OFFSET_BEYOND_END, and DATA_CORRUPT for what cannot be repaired now.
   */
  async trim(before: number, request: RemovalRequest): Promise<TrimReply> {
    const { store, orderer } = this.#parts;
    this.checkTrim(before);
    const offset = store.log.segments.findLast((base) => base <= before) ?? 0;
    const base = await this.baseAt(offset);
    if (store.tip.archive !== null) {
      throw new LogLogError('UNAVAILABLE', 'archiving was enabled during the trim; retry');
    }
    // Another trim may have been ordered meanwhile.
    if (base !== undefined && offset > this.firstOffset && request.isAllowed()) {
      assertRemovable(store, 'trim', offset, request);
      await orderer.trim({ offset, digest: base.digest });
    }
    return { firstOffset: this.firstOffset };
  }

  /** Throws unless this node leads and `before` is an offset in the log. */
  checkTrim(before: number): void {
    const { store, orderer } = this.#parts;
    if (orderer.problem !== undefined) throw orderer.problem;
    const { readableOffset: end } = store;
    if (!Number.isSafeInteger(before) || before < 0) {
      const reason = `offset must be a non-negative integer, got ${before}`;
      throw new LogLogError('OFFSET_INVALID', reason);
    }
    if (before > end) {
      const reason = `cannot trim before ${before}: the log ends at ${end}`;
      throw new LogLogError('OFFSET_BEYOND_END', reason, { end });
    }
  }

  /** The base where a local segment starts; undefined unless that is after `firstOffset`. */
  baseAt(offset: number): Promise<EncodedBase | undefined> {
    return this.#exclusively(async () =>
      offset > this.firstOffset ? this.#compute(offset) : undefined,
    );
  }

  /** Where the log on the disk begins, or will soon. */
  get firstOffset(): number {
    const { log, tip } = this.#parts.store;
    return Math.max(log.firstOffset, tip.localTrim(this.#parts.lineage)?.offset ?? 0);
  }

  /** Whether a trim is ordered and not yet complete. The log's first offset moves before its files are deleted. */
  get isBusy(): boolean {
    return this.#isRunning || this.firstOffset > this.#parts.store.log.firstOffset;
  }

  /** More is committed or durable, and perhaps a `trim` batch. */
  advance(): void {
    const { store, onFailed } = this.#parts;
    const trim = store.committed.localTrim(this.#parts.lineage);
    if (trim === null || trim.offset <= store.log.firstOffset || this.#isRunning) return;
    // A trim that waits for readers is not replaced by a later one, which they might never reach.
    if (this.#committed === null || (this.#committed.trim !== trim && !this.#isDelayed))
      this.#committed = { trim, end: store.commitOffset };
    this.#warnIfBlocked(trim);
    // Before the trim is on this disk, a power cut would take it away, and what it deletes with it. Of a log
    // that grows all the time, the newest batches never are.
    if (this.#committed.end > store.durableOffset || this.#isStopped || this.#retry !== null)
      return;
    const due = this.#committed;
    const { offset } = due.trim;
    this.#isDelayed = offset > store.log.firstOffset && this.#parts.grace.delays(offset);
    if (this.#isDelayed || offset <= store.log.firstOffset) return this.#tryAgain(gracePollMs);
    this.#isRunning = true;
    this.#exclusively(() => this.#trim(due))
      .catch((error: unknown) => {
        this.stop();
        onFailed(error);
      })
      .finally(() => {
        this.#isRunning = false;
        this.advance();
      });
  }

  stop(): void {
    this.#isStopped = true;
    this.#retry?.cancel();
  }

  /** A follower that holds the trim only in memory gets no base from its leader, because it seems to lack nothing. */
  #warnIfBlocked({ offset }: Trim): void {
    const { store, logger } = this.#parts;
    const isBlocked = store.log.isDiskFull && offset > store.durableOffset;
    if (isBlocked && !this.#isBlocked)
      logger.warn(
        { firstOffset: offset },
        'the disk is too full to record a trim; add space or restart this node',
      );
    this.#isBlocked = isBlocked;
  }

  /** A trim deletes the segments that another one would read. */
  #exclusively<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => undefined);
    return done;
  }

  async #trim({ trim, end }: CommittedTrim): Promise<void> {
    const { store, logger, onTrimmed } = this.#parts;
    const { disk, directory } = store.files;
    try {
      const base = await this.#baseOf(trim);
      await store.withReserve((target) => saveBase(target, directory, base));
      await store.repair.exclusively(async () => {
        // Another node's base may have replaced the log meanwhile. That log begins later, and must not go back.
        if (trim.offset > store.log.firstOffset) await this.#deleteSegments(trim, end, base.place);
        // An installation copies and deletes these files too.
        await dropBasesBefore(disk, directory, store.log.firstOffset);
      });
      this.#computed = null;
      if (store.log.firstOffset !== trim.offset) return;
      if (trim.offset <= store.committed.firstOffset)
        logger.info({ firstOffset: trim.offset }, 'trimmed the log');
      else logger.info({ localOffset: trim.offset }, 'evicted archived segments');
      if (!this.#isStopped) onTrimmed(base.place);
    } catch (error) {
      if (error instanceof BaseMismatch || !isLoss(error)) throw error;
      logger.warn({ code: error.code, reason: error.message }, 'cannot trim the log yet');
      this.#tryAgain(retryMs);
    }
  }

  async #deleteSegments({ offset }: Trim, batchEnd: number, origin: Place): Promise<void> {
    const { store } = this.#parts;
    const { disk, directory } = store.files;
    assert(offset < batchEnd, 'a trim never removes its own batch');
    assert(batchEnd <= store.commitOffset, 'a trim is committed before it deletes segments');
    assert(batchEnd <= store.durableOffset, 'a trim is durable before it deletes segments');
    assert(store.log.segments.includes(offset), 'the log will begin at a segment');
    assert(origin.offset === offset, 'the base is the state where the log will begin');
    assert(await hasBase(disk, directory, offset), 'the base is saved before segments are deleted');
    await store.log.trim(origin);
  }

  async #baseOf(trim: Trim): Promise<BaseFile & { readonly place: Place }> {
    try {
      const base = await this.#compute(trim.offset);
      if (base.digest === trim.digest) return base;
      throw new BaseMismatch(trim, base);
    } catch (error) {
      if (error instanceof BaseMismatch || !isLoss(error)) throw error;
      const other = this.#parts.bases.forTrim(trim);
      if (other === undefined) throw error;
      return { ...other, place: other.state.place };
    }
  }

  #tryAgain(delayMs: number): void {
    if (this.#isStopped) return;
    this.#retry = this.#parts.clock.after(delayMs, () => {
      this.#retry = null;
      this.advance();
    });
  }

  async #compute(offset: number): Promise<Computed> {
    if (this.#computed?.offset === offset) return this.#computed;
    const { clock, store } = this.#parts;
    const state = store.rolledAt(offset) ?? (await this.#replay(offset));
    const pause = () => new Promise<void>((resolve) => clock.soon(resolve));
    this.#computed = { ...(await encodeBase(state, pause)), place: state.place };
    return this.#computed;
  }

  /** Reads the segments that are to be deleted. Corrupt ones are repaired first. */
  async #replay(offset: number): Promise<LogState> {
    const { clock, store } = this.#parts;
    const { disk, directory, format } = store.files;
    const pause = () => new Promise<void>((resolve) => clock.soon(resolve));
    const from = (await loadBase(disk, directory)) ?? store.genesis;
    const compute = () => stateAt(disk, directory, format, from, offset, pause);
    return compute().catch(async (error: unknown) => {
      if (!isLoss(error)) throw error;
      const bases = store.log.segments.filter((base) => base < offset);
      for (const base of bases) await store.repair.repair(base);
      return compute();
    });
  }
}

/** Nodes that disagree about what the log said are a defect. Every byte that could show it stays. */
class BaseMismatch extends LogLogError {
  static {
    identifyAcrossCopies(this, 'BaseMismatch');
  }

  constructor(trim: Trim, base: EncodedBase) {
    super(
      'DATA_CORRUPT',
      `the base at offset ${trim.offset} has digest ${base.digest} on this node, but ${trim.digest} on ` +
        'the leader; nothing was deleted; keep the data directories, and report this',
    );
  }
}
