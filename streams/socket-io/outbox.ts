/**
 * Appends the messages of one instance in order and once. One append is in flight, and is retried with the same producer
 * sequence until it is stored. The messages that arrive meanwhile form the next one.
 */
import type { Deferred } from '../../common/call-scope.js';
import { Backoff, deferred, reasonOf, sleep } from '../../common/call-scope.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { Context } from './context.js';
import { encodeAppend, encodeFrame } from './encoding.js';
import type { Body, Control } from './messages.js';

const queuedBytesMax = 32 * 2 ** 20;
const queuedMessagesMax = 100_000;

/** An append is longer only if a single message is. */
const batchBytesMax = 2 ** 20;

/** An election is shorter. */
const quietRetryMs = 5000;

export interface Sent {
  readonly seq: number;
  readonly frame: Buffer;
}

interface Batch {
  readonly frames: Buffer[];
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
  #messages = 0;
  #gapSeq: number | undefined;
  #epoch = 0;
  #sequence = 0;

  constructor(context: Context, closing: AbortSignal) {
    this.#context = context;
    this.#closing = closing;
  }

  /** Volatile events are dropped early, which leaves space for the others. */
  get isCongested(): boolean {
    return this.#bytes > queuedBytesMax / 2 || this.#messages > queuedMessagesMax / 2;
  }

  /** Throws if the message cannot be encoded, the queue is full, or the streams are closed. */
  send(body: Body): Sent {
    const frame = this.#encode(body);
    if (this.#closing.aborted) throw reasonOf(this.#closing);
    if (this.#bytes + frame.length <= queuedBytesMax && this.#messages < queuedMessagesMax)
      return this.#enqueue(frame);
    if (this.#gapSeq !== this.seq) {
      this.sendControl({ type: 'gap' });
      this.#gapSeq = this.seq;
    }
    const problem = `${this.#messages} Socket.IO messages with ${this.#bytes} bytes are waiting to be stored; check that a quorum is running, or send less`;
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

  #encode(body: Body): Buffer {
    return encodeFrame({ from: this.#context.id, seq: this.seq + 1, ...body });
  }

  #enqueue(frame: Buffer): Sent {
    if (this.#open === undefined || this.#open.bytes + frame.length > batchBytesMax) {
      this.#open = { frames: [], bytes: 0, stored: deferred() };
      if (this.#batches.push(this.#open) === 1) this.#context.clock.soon(() => void this.#drain());
    }
    this.#open.frames.push(frame);
    this.#open.bytes += frame.length;
    this.#bytes += frame.length;
    this.#messages += 1;
    return { seq: (this.seq += 1), frame };
  }

  async #drain(): Promise<void> {
    try {
      for (let batch = this.#batches[0]; batch !== undefined; batch = this.#batches[0]) {
        if (batch === this.#open) this.#open = undefined;
        await this.#append(encodeAppend(batch.frames));
        this.#batches.shift();
        this.#bytes -= batch.bytes;
        this.#messages -= batch.frames.length;
        batch.stored.resolve();
      }
    } catch (error) {
      this.#context.warnings.dropped('queued', error);
      for (const { stored } of this.#batches.splice(0)) stored.reject(asLogLogError(error));
    }
  }

  /** Rejects only when the streams are closed. */
  async #append(bytes: Buffer): Promise<void> {
    const { streams, path, id, clock, random, warnings } = this.#context;
    const beganMs = clock.monotonicMs();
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
        if (clock.monotonicMs() - beganMs > quietRetryMs) warnings.retrying(error);
        await sleep(clock, backoff.next(), this.#closing);
      }
    }
  }
}
