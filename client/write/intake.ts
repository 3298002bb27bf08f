/** Where entries wait for room and are packed into batches, until the producer takes the next one. */
import { LogLogError } from '../../proto/errors.js';
import type { Submission } from './outgoing-batch.js';
import { OutgoingBatch } from './outgoing-batch.js';
import type { Scope } from '../../common/call-scope.js';
import { explained } from '../../common/call-scope.js';

/** How many calls may wait for room. */
const submissionsWaitingMax = 65_536;

/** Waiting entries are copied up to this total. Many calls can share one buffer, so their copies need a limit. */
const waitingCopyBytesMax = 16 * 2 ** 20;

export interface IntakeLimits {
  /** Entries are packed together up to here; a larger one is a batch of its own. */
  readonly batchBytes: number;
  /** Framed bytes that are taken in and not yet committed; one larger entry still goes alone. */
  readonly bytesInFlightMax: number;
}

interface IntakeHandlers {
  /** There may be something to do; `isComplete`: a batch has become complete. */
  onChange(isComplete: boolean): void;
  /** A batch was rejected. */
  readonly onFailed: (error: LogLogError) => void;
  /** A further limit on the size of a batch, which can change while one is filled. */
  batchBytesMax(): number;
  /** What stands in the way, as far as that is known. */
  trouble(): LogLogError | undefined;
}

export class Intake {
  readonly #limits: IntakeLimits;
  readonly #handlers: IntakeHandlers;
  #waiting: Submission[] = [];
  /** In order; only the last is still filled. */
  #batches: OutgoingBatch[] = [];
  /** Whether something in here was given up and not removed yet. */
  #hasGivenUp = false;
  /** What the next batch is likely to need: a little more than the last one. */
  #bytesExpected = 0;
  #bytesHeld = 0;
  /** The total size of `#waiting`. */
  #bytesWaiting = 0;
  #ended: LogLogError | undefined;

  constructor(limits: IntakeLimits, handlers: IntakeHandlers) {
    this.#limits = limits;
    this.#handlers = handlers;
  }

  get bytesHeld(): number {
    return this.#bytesHeld;
  }

  get isEmpty(): boolean {
    return this.#batches.length === 0 && this.#waiting.length === 0;
  }

  /** Resolves when everything that is in here now has been answered or given up. */
  async settled(): Promise<void> {
    const batches = this.#batches.map((batch) => batch.settled());
    await Promise.allSettled([...batches, ...this.#waiting.map(({ durable }) => durable)]);
  }

  /** Aborting `scope` gives the submission up. */
  submit(submission: Submission, scope?: Scope): void {
    const reason = this.#ended ?? scope?.reason;
    if (reason !== undefined) return submission.reject(reason, 'none');
    submission.isRemovable = scope !== undefined;
    if (this.#waiting.length === 0 && this.#hasRoom(submission)) {
      this.#collect(submission);
    } else if (this.#waiting.length < submissionsWaitingMax) {
      this.#waiting.push(submission);
      this.#bytesWaiting += submission.bytes;
      if (this.#bytesWaiting <= waitingCopyBytesMax) submission.copyEntries();
      else submission.checksumEntries();
    } else {
      const message =
        `${submissionsWaitingMax} calls are already queued behind the in-flight limit; ` +
        'await earlier calls before making more';
      const extras = { limit: submissionsWaitingMax };
      submission.reject(new LogLogError('RESOURCE_EXHAUSTED', message, extras), 'none');
      return;
    }
    scope?.onAbort((given) => this.#giveUp(submission, given));
  }

  /** The next batch worth sending: any under a light load, else only a complete one. */
  next(isLightlyLoaded: boolean): OutgoingBatch | undefined {
    const first = this.#batches[0];
    if (first === undefined) return undefined;
    const isComplete = this.#batches.length > 1 || first.isFull;
    if (!isLightlyLoaded && !isComplete) return undefined;
    this.#bytesExpected = Math.min(Math.ceil(1.25 * first.bytes), this.#limits.batchBytes);
    return this.#batches.shift();
  }

  /** A batch that was sent is no longer in flight, which may make room for what waits. */
  release(bytes: number): void {
    this.#bytesHeld -= bytes;
    let count = 0;
    for (const submission of this.#waiting) {
      // A submission that was given up a moment ago has no entries any more.
      if (submission.stage === 'waiting') {
        if (!this.#hasRoom(submission)) break;
        if (submission.isIntact) this.#collect(submission);
        else submission.reject(changedError(), 'none');
      }
      this.#bytesWaiting -= submission.bytes;
      count += 1;
    }
    this.#waiting.splice(0, count);
  }

  /**
   * Forgets what callers have given up, so that it is never sent. To be called before `next`; once
   * for all of a turn, since 64,000 entries that were written together also time out together.
   */
  removeGivenUp(): void {
    if (!this.#hasGivenUp) return;
    this.#hasGivenUp = false;
    let bytesRemoved = 0;
    for (const batch of this.#batches) bytesRemoved += batch.removeSettled();
    this.#batches = this.#batches.filter((batch) => !batch.isEmpty);
    this.#waiting = this.#waiting.filter(({ stage }) => stage === 'waiting');
    this.#bytesWaiting = this.#waiting.reduce((sum, { bytes }) => sum + bytes, 0);
    this.release(bytesRemoved);
  }

  /** Rejects what has not left, and everything from now on. */
  end(error: LogLogError): void {
    this.#ended = error;
    for (const batch of this.#batches.splice(0)) batch.reject(error, 'none');
    for (const submission of this.#waiting.splice(0)) submission.reject(error, 'none');
    this.#bytesHeld = 0;
  }

  #hasRoom({ bytes }: Submission): boolean {
    return this.#bytesHeld === 0 || this.#bytesHeld + bytes <= this.#limits.bytesInFlightMax;
  }

  #collect(submission: Submission): void {
    const last = this.#batches.at(-1);
    const bytesMax = this.#handlers.batchBytesMax();
    const isLastComplete = last !== undefined && !last.fits(submission, bytesMax);
    let batch = last;
    if (batch === undefined || isLastComplete) {
      const batchBytes = Math.min(this.#limits.batchBytes, bytesMax);
      const bytesExpected = Math.min(this.#bytesExpected, batchBytes);
      batch = new OutgoingBatch(batchBytes, bytesExpected, this.#handlers.onFailed);
      this.#batches.push(batch);
    }
    batch.add(submission);
    this.#bytesHeld += submission.bytes;
    this.#handlers.onChange(isLastComplete || batch.isFull);
  }

  #giveUp(submission: Submission, reason: LogLogError): void {
    const { stage } = submission;
    const error = explained(reason, this.#handlers.trouble());
    submission.reject(error, stage === 'sent' ? 'unknown' : 'none');
    if (stage === 'sent') return;
    this.#hasGivenUp = true;
    this.#handlers.onChange(false);
  }
}

function changedError(): LogLogError {
  const message = `the buffer of the data was transferred or changed while more than ${waitingCopyBytesMax} bytes were queued; pass a copy, or await the call first`;
  return new LogLogError('INVALID_ARGUMENT', message);
}
