/**
 * Appends the messages of one instance in order and once. One append is in flight, and is retried with the same producer
 * sequence until it is stored. The messages that arrive meanwhile form the next one.
 */
import type { Deferred } from '../../common/call-scope.js';
import { Backoff, deferred, reasonOf, sleep } from '../../common/call-scope.js';
import { keepingAlive } from '../../common/keep-alive.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { Context } from './context.js';
import { encodeAppend, encodeFrame } from './encoding.js';
import type { Body, Control } from './messages.js';

/** Nothing is stored while the application runs a loop, so the queue must hold all that one loop emits. */
const queuedBytesMax = 256 * 2 ** 20;

/** Limits the outdated volatile events that follow an outage. */
const stalledVolatileBytesMax = 16 * 2 ** 20;

/** An append is longer only if a single message is. */
const batchBytesMax = 2 ** 20;

/** An election is shorter. */
const quietRetryMs = 5000;

/** The messages of the application whose loss no timeout reports. */
const commandTypes: ReadonlySet<Body['type']> = new Set([
  'broadcast',
  'join',
  'leave',
  'disconnect',
  'serverSideEmit',
]);

export interface Sent {
  readonly seq: number;
  readonly frame: Buffer;
}

interface Batch {
  /** Joined into one buffer when the batch is full, because a small Buffer costs more memory than its content. */
  frames: Buffer[];
  bytes: number;
  readonly stored: Deferred<void>;
}

export class Outbox {
  /** The number of the last message that was queued. */
  seq = 0;
  readonly #context: Context;
  readonly #closing: AbortSignal;
  readonly #batches: Batch[] = [];
  /** The last batch, until its append begins. */
  #open: Batch | undefined;
  #bytes = 0;
  #gapSeq: number | undefined;
  /** Whether a command was dropped, and the other instances have not been told yet. */
  #owesReconnect = false;
  /** Whether the append in flight is overdue. A timer sets it, so that a long loop of the application is not taken for an outage. */
  #isStalled = false;
  #epoch = 0;
  #sequence = 0;

  constructor(context: Context, closing: AbortSignal) {
    this.#context = context;
    this.#closing = closing;
  }

  /** Volatile events are dropped early, which leaves space for the others. */
  get isCongested(): boolean {
    return (
      this.#bytes > queuedBytesMax / 2 || (this.#bytes > stalledVolatileBytesMax && this.#isStalled)
    );
  }

  /** Throws if the message cannot be encoded, the queue is full, or the streams are closed. */
  send(body: Body): Sent {
    const frame = this.#encode(body);
    if (this.#closing.aborted) throw reasonOf(this.#closing);
    if (this.#bytes + frame.length <= queuedBytesMax) return this.#enqueue(frame);
    if (commandTypes.has(body.type)) this.#owesReconnect = true;
    if (this.#gapSeq !== this.seq) {
      this.sendControl({ type: 'gap' });
      this.#gapSeq = this.seq;
    }
    const problem = `${this.#bytes} bytes of Socket.IO messages are waiting to be stored, and the limit is ${queuedBytesMax}; check that a quorum is running, or send less`;
    throw new LogLogError('RESOURCE_EXHAUSTED', problem);
  }

  /** Control messages are few and small, and exempt from the limits. */
  sendControl(body: Control): void {
    if (!this.#closing.aborted) this.#enqueue(this.#encode(body));
  }

  /** Resolves when the messages so far are stored. Rejects if the streams are closed first. */
  async stored(): Promise<void> {
    await this.#batches.at(-1)?.stored.promise;
  }

  /** One promise for each append that the messages so far need, in order. */
  pendingAppends(): Promise<void>[] {
    return this.#batches.map(({ stored }) => stored.promise);
  }

  #encode(body: Body): Buffer {
    return encodeFrame({ from: this.#context.id, seq: this.seq + 1, ...body });
  }

  #enqueue(frame: Buffer): Sent {
    if (this.#open === undefined || this.#open.bytes + frame.length > batchBytesMax) {
      if (this.#open !== undefined && this.#open.frames.length > 1)
        this.#open.frames = [Buffer.concat(this.#open.frames)];
      this.#open = { frames: [], bytes: 0, stored: deferred() };
      if (this.#batches.push(this.#open) === 1) this.#context.clock.soon(() => void this.#drain());
    }
    this.#open.frames.push(frame);
    this.#open.bytes += frame.length;
    this.#bytes += frame.length;
    return { seq: (this.seq += 1), frame };
  }

  async #drain(): Promise<void> {
    try {
      for (let batch = this.#batches[0]; batch !== undefined; batch = this.#batches[0]) {
        if (batch === this.#open) this.#open = undefined;
        const bytes = encodeAppend(batch.frames);
        const timer = this.#context.clock.after(quietRetryMs, () => (this.#isStalled = true));
        await keepingAlive(this.#append(bytes)).finally(() => timer.cancel());
        this.#isStalled = false;
        this.#bytes -= batch.bytes;
        // Before the shift, because a message that finds no batch starts another drain.
        this.#reportLoss();
        this.#batches.shift();
        batch.stored.resolve();
      }
    } catch (error) {
      this.#context.warnings.dropped('queued', error);
      for (const { stored } of this.#batches.splice(0)) stored.reject(asLogLogError(error));
    }
  }

  /** Waits until half of the queue is free, so that a lasting overload does not reconnect the clients at every append. */
  #reportLoss(): void {
    if (!this.#owesReconnect || this.#bytes > queuedBytesMax / 2) return;
    this.#owesReconnect = false;
    this.sendControl({ type: 'gap', reconnect: true });
  }

  /** Rejects only when the streams are closed. */
  async #append(bytes: Buffer): Promise<void> {
    const { streams, path, id, clock, random, warnings } = this.#context;
    for (const backoff = new Backoff(random); ;) {
      try {
        const producer = { id, epoch: this.#epoch, sequence: this.#sequence };
        await streams.append(path, bytes, { producer });
        this.#sequence += 1;
        return;
      } catch (error) {
        if (this.#closing.aborted) throw reasonOf(this.#closing);
        // The stream has forgotten this producer after a long silence, or was created again.
        if (asLogLogError(error).code === 'STREAM_CONFLICT') {
          this.#epoch += 1;
          this.#sequence = 0;
        }
        if (this.#isStalled) warnings.retrying(error);
        await sleep(clock, backoff.next(), this.#closing);
      }
    }
  }
}
