/** One direction of a link with limited bandwidth. Its flows take turns frame by frame, as the streams of HTTP/2 do. */
import type { Clock } from '../common/clock.js';

const frameBytesMax = 16 * 1024;

export interface Transfer {
  readonly bytes: number;
  /** Once true, the rest of the message is discarded. */
  isCancelled(): boolean;
  onProgress?(bytes: number): void;
  onComplete(): void;
}

export class Bandwidth {
  readonly #clock: Clock;
  readonly #turnBytesMin: number;
  #bitsPerSecond: number;
  /** The unfinished messages of each flow. The first flow sends the next frame. */
  readonly #flows = new Map<object, { readonly transfer: Transfer; bytesLeft: number }[]>();

  /** A flow keeps its turn until it has sent `turnBytesMin`, or has nothing left. */
  constructor(clock: Clock, bitsPerSecond: number, turnBytesMin = 0) {
    this.#turnBytesMin = turnBytesMin;
    this.#clock = clock;
    this.#bitsPerSecond = bitsPerSecond;
  }

  /** The messages of one flow complete in order. */
  send(flow: object, transfer: Transfer): void {
    const isIdle = this.#flows.size === 0;
    const queue = this.#flows.get(flow) ?? [];
    queue.push({ transfer, bytesLeft: transfer.bytes });
    this.#flows.set(flow, queue);
    if (isIdle) this.#sendFrame();
  }

  removeLimit(): void {
    this.#bitsPerSecond = Infinity;
  }

  /** `turnBytes` is what the first flow has sent in its current turn. */
  #sendFrame(turnBytes = 0): void {
    for (const [flow, queue] of this.#flows) {
      while (queue[0]?.transfer.isCancelled() === true) queue.shift();
      const [message] = queue;
      if (message === undefined) {
        this.#flows.delete(flow);
        continue;
      }
      const bytes = Math.min(message.bytesLeft, frameBytesMax);
      this.#clock.after(transferMs(bytes, this.#bitsPerSecond), () => {
        message.bytesLeft -= bytes;
        message.transfer.onProgress?.(bytes);
        if (message.bytesLeft === 0) queue.shift()?.transfer.onComplete();
        if (queue.length > 0 && turnBytes + bytes < this.#turnBytesMin)
          return this.#sendFrame(turnBytes + bytes);
        this.#flows.delete(flow);
        this.#flows.set(flow, queue);
        this.#sendFrame();
      });
      return;
    }
  }
}

export function transferMs(bytes: number, bitsPerSecond: number): number {
  return (bytes * 8 * 1000) / bitsPerSecond;
}

/** Estimates the encoded size of a message: its bytes and strings, and 4 bytes for every other value. */
export function wireBytes(message: unknown): number {
  if (typeof message === 'string' || message instanceof Uint8Array) return message.length;
  let bytes = 4;
  if (typeof message !== 'object' || message === null || message instanceof Error) return bytes;
  for (const field of Object.values(message)) bytes += wireBytes(field);
  return bytes;
}
