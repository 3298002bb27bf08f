/** Collects the replies to this instance's requests, and sends its replies to those of others. */
import type { Timer } from '../../common/clock.js';
import { beginCall, endCall } from '../../common/keep-alive.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { Context } from './context.js';
import type { Envelope, Reply, Request } from './messages.js';
import type { Outbox } from './outbox.js';

export interface Collector {
  readonly timeoutMs: number;
  onValues(values: readonly unknown[]): void;
  /** Called once. Without an error, every instance has sent its last reply or is gone. */
  onEnd(error?: LogLogError): void;
}

export type Respond = (values: readonly unknown[], isLast: boolean) => void;

interface Pending {
  readonly type: Request['type'];
  readonly collector: Collector;
  readonly timer: Timer;
  /** The members at the request's position in the stream that owe a reply, and whether they have sent a first one. */
  waiting?: Map<string, boolean>;
}

export class Requests {
  readonly #context: Context;
  readonly #outbox: Outbox;
  /** By `seq`. */
  readonly #pending = new Map<number, Pending>();

  constructor(context: Context, outbox: Outbox) {
    this.#context = context;
    this.#outbox = outbox;
    context.detached.addEventListener('abort', () => {
      for (const seq of this.#pending.keys()) this.#end(seq, closed());
    });
  }

  /** Throws if the request cannot be sent. */
  ask(request: Request, collector: Collector): void {
    const { clock, detached } = this.#context;
    if (detached.aborted) throw closed();
    const { seq } = this.#outbox.send(request);
    const timer = clock.after(collector.timeoutMs, () => this.#timeOut(seq));
    this.#pending.set(seq, { type: request.type, collector, timer });
    beginCall();
  }

  onStored(seq: number, members: ReadonlySet<string>): void {
    const pending = this.#pending.get(seq);
    if (pending === undefined) return;
    pending.waiting = new Map([...members].map((instance) => [instance, false]));
    if (members.size === 0) this.#end(seq);
  }

  onReply({ from, to, request, values, isVoid, last, error }: Reply & Envelope): void {
    const pending = to === this.#context.id ? this.#pending.get(request) : undefined;
    if (pending?.waiting === undefined) return;
    if (error !== undefined) {
      const problem = `${pending.type} failed on instance ${from}: ${error}`;
      return this.#end(request, new LogLogError('INVALID_ARGUMENT', problem));
    }
    if (last) pending.waiting.delete(from);
    else pending.waiting.set(from, true);
    pending.collector.onValues(isVoid === true ? [undefined] : values);
    if (pending.waiting.size === 0) this.#end(request);
  }

  onGone(instance: string): void {
    for (const [seq, { type, waiting }] of this.#pending) {
      if (waiting?.get(instance) === true) {
        const problem = `instance ${instance} stopped during ${type}; retry`;
        this.#end(seq, new LogLogError('UNAVAILABLE', problem));
      } else if (waiting?.delete(instance) === true && waiting.size === 0) this.#end(seq);
    }
  }

  /** After a reply that cannot be sent, the request fails: a later one would make it look complete. */
  responderTo({ from: to, seq: request }: Envelope): Respond {
    const header = { type: 'reply', to, request } as const;
    let isDone = false;
    const respond: Respond = (values, last) => {
      if (isDone) return;
      try {
        const isVoid = (values.length === 1 && values[0] === undefined) || undefined;
        this.#outbox.send({ ...header, values, isVoid, last });
        isDone = last;
      } catch (error) {
        const { code, message } = asLogLogError(error);
        if (code === 'ENTRY_TOO_LARGE' && values.length > 1) {
          const half = Math.floor(values.length / 2);
          respond(values.slice(0, half), false);
          return respond(values.slice(half), last);
        }
        isDone = true;
        this.#context.warnings.dropped('reply', error);
        this.#sendFailure({ ...header, values: [], last: true, error: message });
      }
    };
    return respond;
  }

  #sendFailure(reply: Reply): void {
    try {
      this.#outbox.send(reply);
    } catch (error) {
      this.#context.warnings.dropped('reply', error);
    }
  }

  #timeOut(seq: number): void {
    const pending = this.#pending.get(seq);
    if (pending === undefined) return;
    const { type, collector, waiting } = pending;
    const reason =
      waiting === undefined
        ? 'the request is not stored yet; check that a quorum is running'
        : `no complete reply from ${[...waiting.keys()].join(', ')}`;
    const problem = `${type} timed out after ${collector.timeoutMs} ms: ${reason}`;
    this.#end(seq, new LogLogError('DEADLINE', problem));
  }

  #end(seq: number, error?: LogLogError): void {
    const pending = this.#pending.get(seq);
    if (this.#pending.delete(seq)) endCall();
    pending?.timer.cancel();
    try {
      pending?.collector.onEnd(error);
    } catch (failure) {
      this.#context.warnings.failed(failure);
    }
  }
}

function closed(): LogLogError {
  return new LogLogError('CLOSED', 'the Socket.IO adapter is closed');
}
