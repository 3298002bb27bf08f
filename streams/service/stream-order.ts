/** Makes the direct calls of one process on one stream take effect in the order in which they were made. */
import type { Clock } from '../../common/clock.js';
import type { OutageIn } from '../../host/call-order.js';
import { CallOrder } from '../../host/call-order.js';
import type { ErrorCode } from '../../proto/errors.js';
import { LogLogError } from '../../proto/errors.js';
import type { Place } from './append-lane.js';
import { AppendLane } from './append-lane.js';
import { holdMs } from './gateway.js';

/** A `change` runs alone. The calls of one consumer run one at a time, beside appends and those of other consumers. */
export type CallKind = 'read' | 'append' | 'change' | `consumer ${string}`;

const outageCodes: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'DEADLINE', 'NO_LEADER']);

/** An earlier failure concerns only its own call, such as a read of archived data that cannot be reached. */
const outageMsMin = 0.8 * holdMs;

function conflicts(one: CallKind, other: CallKind): boolean {
  if (one === 'change' || other === 'change') return true;
  return one === other ? one !== 'read' && one !== 'append' : one === 'read' || other === 'read';
}

export class StreamOrder {
  readonly #clock: Clock;
  readonly #order = new CallOrder<CallKind, AppendLane>(conflicts);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isIdle(): boolean {
    return this.#order.isIdle;
  }

  /** `call` must not throw synchronously. */
  run<Result>(path: string, kind: CallKind, call: () => Promise<Result>): Promise<Result> {
    return this.#order.join(path, kind).run(call, this.#outageIn());
  }

  /** Consecutive appends run concurrently. `call` must pass its place on with the request. */
  append<Result>(path: string, call: (place: Place) => Promise<Result>): Promise<Result> {
    const turn = this.#order.join(path, 'append');
    const lane = (turn.shared ??= new AppendLane());
    const [place, outageIn] = [lane.add(), this.#outageIn()];
    const result = turn.run(() => call(place), outageIn);
    result.then(
      () => lane.remove(place, true),
      (error: unknown) => {
        const isUnknown = error instanceof LogLogError && error.outcome === 'unknown';
        lane.remove(place, isUnknown, outageIn(error));
      },
    );
    return result;
  }

  /** Resolves when the writes so far to the streams with the prefix have settled. */
  afterWrites(prefix: string): Promise<unknown> {
    return this.#order.passAll(prefix, 'read', this.#outageIn());
  }

  /** For a call that begins now. */
  #outageIn(): OutageIn {
    const startMs = this.#clock.monotonicMs();
    return (error) => {
      if (!(error instanceof LogLogError) || !outageCodes.has(error.code)) return undefined;
      return this.#clock.monotonicMs() - startMs >= outageMsMin ? error : undefined;
    };
  }
}
