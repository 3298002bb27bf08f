/**
 * Removes old segments while this node leads. Two policies take turns at proposing where the log should begin:
 * retention.ts applies the operator's limits, and reclaimer.ts removes what snapshots have superseded. The loop orders
 * a trim, or an eviction if the log has an archive, and every node executes it (trimmer.ts). The newest segment stays.
 *
 * idle → deciding ⇄ ordering, and deciding → idle once neither policy has work. No removal is proposed until this node
 * has executed the previous one. A policy whose turn fails is left out for `retryMs`.
 */
import { sleep } from '../../../common/call-scope.js';
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { LogLogError } from '../../../proto/errors.js';
import { isTooLate } from '../../log/trim.js';
import type { Archiver } from '../archiving/archiver.js';
import type { Store } from '../store.js';
import type { Orderer } from '../write/orderer.js';
import type { RemovalRequest } from './removal-checks.js';
import type { Trimmer } from './trimmer.js';

/** A trim may read what it removes, and frees nothing before that. */
const segmentsPerTrimMax = 16;

/**
 * The first removal after a start takes this much, or one segment. The limit doubles with each, so that a process that
 * does not live long still completes some.
 */
const firstTrimBytesMax = 4 * 2 ** 20;

const retryMs = 5000;

const finishPollMs = 5;

export interface Removal extends RemovalRequest {
  /** The start of a segment. */
  readonly before: number;
  /** Called when the trim or eviction is committed. */
  readonly onCommitted: () => void;
}

export interface RemovalPolicy {
  /** Whether the latest commit calls for a turn. Otherwise the policy has one every second. */
  readonly isUrgent: boolean;
  /** `starts` are the offsets at which the log can begin, ascending from the current one. */
  propose(starts: readonly number[]): Promise<Removal | undefined>;
  /** One step of the work that later proposals need. Returns whether more remains. */
  prepare?(): Promise<boolean>;
  /** Its turn has failed. */
  onPaused?(): void;
}

export interface RemovalLoopParts {
  readonly policies: readonly RemovalPolicy[];
  readonly clock: Clock;
  readonly store: Store;
  readonly orderer: Pick<Orderer, 'problem'>;
  readonly isLeading: () => boolean;
  readonly trimmer: Pick<Trimmer, 'trim' | 'firstOffset' | 'isBusy'>;
  readonly archiver: Pick<Archiver, 'isEnabled' | 'removableOffset' | 'evict'>;
  readonly logger: Logger;
  readonly onFailed: (error: unknown) => void;
}

export class RemovalLoop {
  readonly #parts: RemovalLoopParts;
  #state: 'idle' | 'deciding' | 'ordering' = 'idle';
  /** Whether the policies need another turn each. */
  #isDue = false;
  #trimBytesMax = firstTrimBytesMax;
  readonly #pausedUntilMs = new Map<RemovalPolicy, number>();

  constructor(parts: RemovalLoopParts) {
    this.#parts = parts;
  }

  /** Called when more is committed or durable. */
  advance(): void {
    const { isLeading, policies } = this.#parts;
    if (isLeading() && policies.some(({ isUrgent }) => isUrgent)) this.tick();
  }

  /** Called every second, and when this node has executed a removal. */
  tick(): void {
    this.#isDue = true;
    if (this.#state === 'idle') this.#run().catch(this.#parts.onFailed);
  }

  /** Before the node stops, completes the removals that are due, until it is aborted. */
  async finish(signal: AbortSignal): Promise<void> {
    const { clock, trimmer } = this.#parts;
    this.tick();
    while (this.#state !== 'idle' || trimmer.isBusy) await sleep(clock, finishPollMs, signal);
  }

  async #run(): Promise<void> {
    const { policies, isLeading } = this.#parts;
    try {
      while (this.#isDue && isLeading()) {
        this.#isDue = false;
        for (const policy of policies) if (await this.#turn(policy)) this.#isDue = true;
      }
    } finally {
      this.#state = 'idle';
    }
  }

  /** Returns whether the policy may have more to do now. */
  async #turn(policy: RemovalPolicy): Promise<boolean> {
    const { clock, orderer, logger } = this.#parts;
    this.#state = 'deciding';
    const isPaused = clock.monotonicMs() < (this.#pausedUntilMs.get(policy) ?? 0);
    if (isPaused || orderer.problem !== undefined) return false;
    try {
      return (await this.#removeIfDue(policy)) || ((await policy.prepare?.()) ?? false);
    } catch (error) {
      if (!isTransient(error)) throw error;
      // A trim has overtaken a read, or another leader continues.
      if (isTooLate(error) || orderer.problem !== undefined) return false;
      this.#pausedUntilMs.set(policy, clock.monotonicMs() + retryMs);
      policy.onPaused?.();
      logger.warn({ code: error.code, reason: error.message }, 'cannot remove old entries yet');
      return false;
    }
  }

  /** Returns whether a removal was committed. */
  async #removeIfDue(policy: RemovalPolicy): Promise<boolean> {
    const { store, trimmer, archiver } = this.#parts;
    const { firstOffset, segments } = store.log;
    const end = Math.min(store.readableOffset, archiver.removableOffset);
    const isInReach = (start: number, index: number): boolean =>
      start <= end && (index <= 1 || start - firstOffset <= this.#trimBytesMax);
    const starts = segments.slice(0, segmentsPerTrimMax + 1).filter(isInReach);
    if (starts.length < 2 || trimmer.firstOffset > firstOffset) return false;
    const evicts = archiver.isEnabled;
    const removal = await policy.propose(starts);
    if (removal === undefined || evicts !== archiver.isEnabled) return false;
    this.#state = 'ordering';
    if (evicts) await archiver.evict(removal.before, removal);
    else await trimmer.trim(removal.before, removal);
    this.#state = 'deciding';
    if (trimmer.firstOffset < removal.before) return false;
    this.#trimBytesMax = Math.max(this.#trimBytesMax, 2 * (removal.before - firstOffset));
    removal.onCommitted();
    return true;
  }
}

/** A failed disk or assertion stops the node. */
function isTransient(error: unknown): error is LogLogError {
  return error instanceof LogLogError && error.code !== 'DISK_FAILED' && error.code !== 'INTERNAL';
}
