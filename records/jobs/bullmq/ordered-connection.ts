/**
 * Keeps the order of calls around one that takes several round trips. Otherwise a `drain` that is not awaited would
 * remove the jobs that are added after it, and a later job would overtake the parts of a bulk.
 */
import { LogLogError } from '../../../proto/errors.js';
import { Connection } from './connection.js';

/** The calls of a turn, which do not wait for it to end. */
export type Turn = Pick<Connection, 'read' | 'write'>;

const heldCallsMax = 2 ** 20;

export class OrderedConnection extends Connection {
  /** The calls that wait for the current turn. Undefined between turns. */
  #held: (() => void)[] | undefined;
  readonly #turn: Turn = { read: super.read.bind(this), write: super.write.bind(this) };

  override readonly read: Turn['read'] = (...call) => this.#inOrder(() => this.#turn.read(...call));

  override readonly write: Turn['write'] = (...call) =>
    this.#inOrder(() => this.#turn.write(...call));

  override close(force: boolean): Promise<void> {
    return force ? super.close(true) : this.#inOrder(() => super.close(false));
  }

  /** Holds later calls back until `steps` has settled. `turn.read` must not be given an operation that writes. */
  takeTurn<Result>(steps: (turn: Turn) => Promise<Result>): Promise<Result> {
    return this.#inOrder(async () => {
      const held: (() => void)[] = [];
      this.#held = held;
      try {
        return await steps(this.#turn);
      } finally {
        this.#held = undefined;
        // If one of them takes a turn, the rest are held again.
        for (const resume of held) resume();
      }
    });
  }

  #inOrder<Result>(call: () => Promise<Result>): Promise<Result> {
    const held = this.#held;
    if (held === undefined) return call();
    if (held.length < heldCallsMax)
      return new Promise((resolve) => held.push(() => resolve(this.#inOrder(call))));
    const message = `${heldCallsMax} job operations are waiting; await some before starting more`;
    return Promise.reject(new LogLogError('RESOURCE_EXHAUSTED', message, { limit: heldCallsMax }));
  }
}
