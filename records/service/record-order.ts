/**
 * Orders the reads and writes of one session on one key or BullMQ connection. A read waits for the writes before it. A
 * write takes its place in the session at once, which keeps the order of all writes, and is sent after the reads before it.
 * An update is a read and a conditional write that no other call on its name may come between.
 */
import type { CallTurn } from '../../host/call-order.js';
import { CallOrder } from '../../host/call-order.js';
import { withOutcome } from '../../proto/errors.js';
import type { Outcome } from '../core/refusal.js';
import type { Call } from '../operations.js';
import { outageIn } from './failures.js';
import type { SendOptions, Session } from './session.js';

/** Derives what a read would find right after a write from the request and the result of that write. */
export type Derivation = (request: never, result: never) => unknown;

interface Reader {
  read(call: Call, turn: CallTurn): Promise<Outcome>;
}

interface LastWrite {
  readonly call: Call;
  readonly outcome: Promise<Outcome>;
  readonly derive: Derivation;
  /** The number of batches that the session had sent before the call. */
  readonly batches: number;
}

export class RecordOrder {
  readonly #session: Session;
  readonly #reader: Reader;
  readonly #order = new CallOrder<'read' | 'write' | 'update', LastWrite>(
    (one, other) => one !== other,
  );

  constructor(session: Session, reader: Reader) {
    this.#session = session;
    this.#reader = reader;
  }

  write(name: string, call: Call, options?: SendOptions, derive?: Derivation): Promise<Outcome> {
    const turn = this.#order.join(name, 'write');
    const outcome = this.#session.send(call, options, turn);
    turn.shared = derive && { call, outcome, derive, batches: this.#session.batches };
    return outcome;
  }

  read(name: string, call: Call): Promise<Outcome> {
    const last = this.#session.isIdle ? undefined : this.#order.latest(name)?.shared;
    // A write that has been sent may already have been overwritten by another process.
    if (last?.batches !== this.#session.batches) return this.#readInTurn(name, call);
    return this.#derived(last, name, call);
  }

  /** Whether no call on the name is in progress. */
  isIdle(name: string): boolean {
    return this.#order.latest(name) === undefined;
  }

  /** Consecutive updates share a turn. Their writes need another session, because later writes of this one wait for them. */
  joinUpdates(name: string): CallTurn {
    return this.#order.join(name, 'update');
  }

  /** Resolves when the writes so far to the names with the prefix have settled. */
  afterWrites(prefix: string): Promise<unknown> {
    return this.#order.passAll(prefix, 'read');
  }

  #readInTurn(name: string, call: Call): Promise<Outcome> {
    const turn = this.#order.join(name, 'read');
    if (turn.blocked === undefined) return this.#reader.read(call, turn);
    return turn.wait().then(
      () => this.#reader.read(call, turn),
      (failure: unknown) => {
        turn.leave(turn.failure);
        throw failure;
      },
    );
  }

  /** Such a read holds back no later write. Otherwise, alternating calls on one key would need a commit per write. */
  async #derived(last: LastWrite, name: string, read: Call): Promise<Outcome> {
    const written = await last.outcome.catch((error: unknown) => {
      const outage = outageIn(error);
      if (outage !== undefined) throw withOutcome(outage, 'none');
    });
    if (written === undefined || written.refused !== undefined) return this.#readInTurn(name, read);
    return { value: last.derive(last.call[1] as never, written.value as never) };
  }
}
