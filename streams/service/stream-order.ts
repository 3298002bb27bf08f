/** Makes the direct calls of one process on one stream take effect in the order in which they were made. */
import type { Clock } from '../../common/clock.js';
import type { Turn } from '../../host/call-order.js';
import { CallOrder } from '../../host/call-order.js';
import type { ErrorCode } from '../../proto/errors.js';
import { LogLogError } from '../../proto/errors.js';
import type { Place } from './append-lane.js';
import { AppendLane } from './append-lane.js';
import { holdMs } from './gateway.js';

/** A `change` runs alone, and consecutive updates share a turn of their own. The calls of one consumer run one at a time, beside appends and those of other consumers. */
export type CallKind = 'read' | 'append' | 'change' | 'update' | `consumer ${string}`;

export interface StreamTurn {
  readonly turn: Turn<CallKind, AppendLane>;
  readonly place: Place | undefined;
  readonly startMs: number;
}

const outageCodes: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'DEADLINE', 'NO_LEADER']);

/** An earlier failure concerns only its own call, such as a read of archived data that cannot be reached. */
const outageMsMin = 0.8 * holdMs;

function conflicts(one: CallKind, other: CallKind): boolean {
  if (one === 'change' || other === 'change') return true;
  if (one === 'update' || other === 'update') return one !== other;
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

  /** The call must wait for the turn, and `leave` in the end. An append must pass its place on with its request. */
  enter(path: string, kind: CallKind): StreamTurn {
    const turn = this.#order.join(path, kind);
    const place = kind === 'append' ? (turn.shared ??= new AppendLane()).add() : undefined;
    return { turn, place, startMs: this.#clock.monotonicMs() };
  }

  /** `error` is that of a call that has failed. Returns the outage with which the calls that wait behind it should fail. */
  leave({ turn, place, startMs }: StreamTurn, error?: unknown): LogLogError | undefined {
    const failure = error instanceof LogLogError ? error : undefined;
    const isOutage =
      failure !== undefined &&
      outageCodes.has(failure.code) &&
      this.#clock.monotonicMs() - startMs >= outageMsMin;
    const outage = turn.failure ?? (isOutage ? failure : undefined);
    place?.lane.remove(place, error === undefined || failure?.outcome === 'unknown', outage);
    turn.leave(outage);
    return outage;
  }

  /** Resolves when the writes so far to the streams with the prefix have settled. */
  afterWrites(prefix: string): Promise<unknown> {
    return this.#order.passAll(prefix, 'read');
  }
}
