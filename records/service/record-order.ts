/**
 * Orders the reads and writes of one session on one key or BullMQ connection. A read waits for the writes before it. A
 * write takes its place in the session at once, which keeps the order of all writes, and is sent after the reads before it.
 */
import type { OutageIn } from '../../host/call-order.js';
import { CallOrder } from '../../host/call-order.js';
import { LogLogError, withOutcome } from '../../proto/errors.js';
import type { Outcome } from '../core/refusal.js';
import type { Call } from '../operations.js';
import type { SendOptions, Session } from './session.js';

/** Derives what a read would find right after a write from the result of that write. */
export type Derivation = (result: never) => unknown;

interface LastWrite {
  readonly outcome: Promise<Outcome>;
  readonly derive: Derivation;
  /** The number of batches that the session had sent before the call. */
  readonly batches: number;
}

const outageIn: OutageIn = (error) =>
  error instanceof LogLogError && error.code === 'UNAVAILABLE' ? error : undefined;

export class RecordOrder {
  readonly #session: Session;
  readonly #read: (call: Call) => Promise<Outcome>;
  readonly #order = new CallOrder<'read' | 'write', LastWrite>((one, other) => one !== other);

  constructor(session: Session, read: (call: Call) => Promise<Outcome>) {
    this.#session = session;
    this.#read = read;
  }

  write(name: string, call: Call, options?: SendOptions, derive?: Derivation): Promise<Outcome> {
    const turn = this.#order.join(name, 'write');
    const outcome = this.#session.send(call, turn.hasStarted ? options : { ...options, turn });
    turn.shared = derive && { outcome, derive, batches: this.#session.batches };
    return turn.track(outcome, outageIn);
  }

  read(name: string, call: Call): Promise<Outcome> {
    const last = this.#order.latest(name)?.shared;
    // A write that has been sent may already have been overwritten by another process.
    if (last?.batches !== this.#session.batches) return this.#readInTurn(name, call);
    return this.#derived(last, () => this.#readInTurn(name, call));
  }

  /** Resolves when the writes so far to the names with the prefix have settled. */
  afterWrites(prefix: string): Promise<unknown> {
    return this.#order.passAll(prefix, 'read', outageIn);
  }

  #readInTurn(name: string, call: Call): Promise<Outcome> {
    return this.#order.join(name, 'read').run(() => this.#read(call), outageIn);
  }

  /** Such a read holds back no later write. Otherwise, alternating calls on one key would need a commit per write. */
  async #derived({ outcome, derive }: LastWrite, read: () => Promise<Outcome>): Promise<Outcome> {
    const written = await outcome.catch((error: unknown) => {
      const outage = outageIn(error);
      if (outage !== undefined) throw withOutcome(outage, 'none');
    });
    if (written === undefined || written.refused !== undefined) return read();
    return { value: derive(written.value as never) };
  }
}
