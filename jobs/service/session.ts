/**
 * Sends operations in order, each exactly once. One batch is in flight, and the calls that arrive meanwhile form the
 * next. A batch is repeated under the same number until it has an answer; the machine recognizes the repetition.
 */
import { asLogLogError, LogLogError, withOutcome } from '../../proto/errors.js';
import { operationsMax } from '../state/limits.js';
import type { Call } from '../state/operations.js';
import type { Outcome } from '../state/refusal.js';
import type { Caller } from './attempts.js';
import { withRetries } from './attempts.js';
import type { Endpoint, WriteReply } from './endpoint.js';

/** One operation, as JSON. It must fit into an entry. */
export const callBytesMax = 15 * 2 ** 20;

/** Only a single operation makes a batch longer. */
const batchLengthMax = 2 ** 20;

const waitingMax = 2 ** 20;

interface Waiting {
  readonly json: string;
  readonly grows: boolean;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: LogLogError) => void;
}

export class Session {
  readonly #caller: Caller;
  readonly #endpoint: Endpoint;
  readonly #timeoutMs: number;
  readonly #id: string;
  #sequence = 0;
  #waiting: Waiting[] = [];
  #last: Promise<unknown> | undefined;
  /** Set while operations are waiting or in flight. */
  #sending: Promise<void> | undefined;

  /** Operations fail when no batch has been answered for `timeoutMs`. */
  constructor(caller: Caller, endpoint: Endpoint, timeoutMs: number) {
    this.#caller = caller;
    this.#endpoint = endpoint;
    this.#timeoutMs = timeoutMs;
    this.#id = caller.random.bytes(12).toString('base64url');
  }

  /** An operation that `grows` the state is refused while disk space is short. */
  send(call: Call, grows = false): Promise<Outcome> {
    const outcome = new Promise<Outcome>((resolve, reject) => {
      const json = JSON.stringify(call);
      if (3 * json.length > callBytesMax && Buffer.byteLength(json) > callBytesMax) {
        const message = `a job or flow may take at most ${callBytesMax} bytes as JSON; store large data elsewhere`;
        throw new LogLogError('INVALID_ARGUMENT', message, { limit: callBytesMax });
      }
      if (this.#waiting.length >= waitingMax) {
        const message = `${waitingMax} job operations are waiting; await some before starting more`;
        throw new LogLogError('RESOURCE_EXHAUSTED', message, { limit: waitingMax });
      }
      this.#waiting.push({ json, grows, resolve, reject });
      this.#sending ??= this.#sendAll();
    });
    return (this.#last = outcome);
  }

  /** Resolves when the operations so far have their outcomes. */
  async settled(): Promise<void> {
    await this.#last?.catch(() => undefined);
  }

  /** Resolves when no operation is left. */
  async idle(): Promise<void> {
    await this.#sending;
  }

  async #sendAll(): Promise<void> {
    for (;;) {
      // The callers that the last answer has woken join this batch.
      await new Promise<void>((resolve) => this.#caller.clock.soon(resolve));
      if (this.#waiting.length === 0) break;
      const batch = this.#nextBatch();
      try {
        this.#settle(batch, await this.#write(batch));
      } catch (error) {
        const failure = asLogLogError(error);
        for (const { reject } of batch) reject(failure);
        // They have been waiting for the same outage.
        for (const { reject } of this.#waiting.splice(0)) reject(withOutcome(failure, 'none'));
      }
    }
    this.#sending = this.#last = undefined;
  }

  #nextBatch(): Waiting[] {
    let [count, length] = [0, 0];
    for (const { json } of this.#waiting) {
      length += json.length;
      if (count === operationsMax || (count > 0 && length > batchLengthMax)) break;
      count += 1;
    }
    return this.#waiting.splice(0, count);
  }

  #write(batch: readonly Waiting[]): Promise<WriteReply> {
    this.#sequence += 1;
    const calls = batch.map(({ json }) => json).join();
    const command = Buffer.from(
      `{"session":"${this.#id}","sequence":${this.#sequence},"calls":[${calls}]}`,
    );
    const grows = batch.some((each) => each.grows);
    return withRetries(this.#caller, this.#timeoutMs, async (isUncertain) => {
      const reply = await this.#endpoint.write(command, grows);
      if (isUncertain && 'noSpace' in reply)
        throw new LogLogError('RESOURCE_EXHAUSTED', reply.noSpace);
      return reply;
    });
  }

  #settle(batch: readonly Waiting[], reply: WriteReply): void {
    if ('noSpace' in reply) {
      const refusal = new LogLogError('RESOURCE_EXHAUSTED', reply.noSpace);
      for (const { grows, reject } of batch) if (grows) reject(refusal);
      this.#waiting = [...batch.filter(({ grows }) => !grows), ...this.#waiting];
      return;
    }
    for (const [index, { resolve }] of batch.entries()) {
      const outcome = reply.outcomes[index];
      if (outcome === undefined)
        throw new LogLogError('INTERNAL', 'a job operation has no outcome', { outcome: 'unknown' });
      resolve(outcome);
    }
  }
}
