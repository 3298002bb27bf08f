/**
 * Keeps the order of one process's concurrent appends to one stream, without waiting for each reply.
 *
 * Appends are sent in order, and several are in flight only on one channel that delivers in order: the link to one owner
 * of the data directory, or a single call to another node. After a failure, nothing is sent until the outcome of every
 * append in flight is known. Those that had no effect are then sent again, from the first. One that a later append has
 * overtaken fails instead.
 */
import { LogLogError, withOutcome } from '../../proto/errors.js';

/** An append on its way to the forwarder, which does not send this field. */
export interface InLane {
  readonly place?: Place | undefined;
}

/** One append, from its call until it has settled. */
export interface Place {
  readonly lane: AppendLane;
  /** Increases in the order of the calls. */
  readonly number: number;
  /** From an attempt until it is known to have had no effect. */
  isInFlight: boolean;
  /** Set while it waits to be sent. */
  wake: (() => void) | undefined;
  previous: Place | undefined;
  next: Place | undefined;
}

export class AppendLane {
  #first: Place | undefined;
  #last: Place | undefined;
  /** The append that is sent next. */
  #due: Place | undefined;
  #count = 0;
  #inFlight = 0;
  /** The log and channel of the appends in flight. No append can join an undefined channel. */
  #log: string | undefined;
  #channel: unknown;
  /** Set from a failure until no append is in flight. */
  #isInterrupted = false;
  /** The number of the last append that has taken effect, or may have. */
  #lastStored = 0;
  /** The appends up to this number have waited through an outage. */
  #outage: { readonly error: LogLogError; readonly number: number } | undefined;

  /** Whether it has several appends. */
  get isBusy(): boolean {
    return this.#first !== this.#last;
  }

  add(): Place {
    const number = (this.#count += 1);
    const previous = this.#last;
    const place = {
      lane: this,
      number,
      isInFlight: false,
      wake: undefined,
      previous,
      next: undefined,
    };
    if (previous === undefined) this.#first = place;
    else previous.next = place;
    this.#due ??= place;
    return (this.#last = place);
  }

  /** Whether the append may be sent now. The caller must then call `sent`, and otherwise `wait`. */
  admits(place: Place, log: string | undefined, channel: unknown): boolean {
    if (place.isInFlight) {
      this.interrupt();
      this.#land(place);
    }
    if (place !== this.#due) return false;
    if (this.#inFlight === 0) return true;
    const isSame = channel !== undefined && channel === this.#channel && log === this.#log;
    return isSame && !this.#isInterrupted;
  }

  /** Why the append must not be sent any more, if so. A producer's sequence number protects its own order. */
  refusalOf({ number }: Place, hasProducer: boolean): LogLogError | undefined {
    if (this.#outage !== undefined && number <= this.#outage.number) return this.#outage.error;
    if (number > this.#lastStored || hasProducer) return undefined;
    const message = 'the append was not stored, and a retry would put it after a later one';
    return new LogLogError('UNAVAILABLE', message, { outcome: 'none' });
  }

  sent(place: Place, log: string | undefined, channel: unknown): void {
    place.isInFlight = true;
    this.#inFlight += 1;
    this.#log = log;
    this.#channel = channel;
    this.#due = place.next;
    this.#wakeDue();
  }

  /** Resolves when `admits` may have another answer. */
  wait(place: Place): Promise<void> {
    return new Promise((resolve) => (place.wake = resolve));
  }

  /** An attempt has failed. */
  interrupt(): void {
    this.#isInterrupted ||= this.#inFlight > 0;
  }

  /** `outage` is the error of an append that has used up its deadline. */
  remove(place: Place, mayBeStored: boolean, outage?: LogLogError): void {
    const { previous, next, number } = place;
    if (previous === undefined) this.#first = next;
    else previous.next = next;
    if (next === undefined) this.#last = previous;
    else next.previous = previous;
    if (mayBeStored) this.#lastStored = Math.max(this.#lastStored, number);
    if (outage !== undefined)
      this.#outage = { error: withOutcome(outage, 'none'), number: this.#count };
    if (place.isInFlight) return this.#land(place);
    if (this.#due !== place) return;
    this.#due = next;
    this.#wakeDue();
  }

  #land(place: Place): void {
    place.isInFlight = false;
    this.#inFlight -= 1;
    if (this.#inFlight > 0) return;
    this.#isInterrupted = false;
    this.#due = this.#first;
    this.#wakeDue();
  }

  #wakeDue(): void {
    const due = this.#due;
    if (due?.wake === undefined) return;
    due.wake();
    due.wake = undefined;
  }
}
