/**
 * Messages that end with many bytes, for gRPC. Both sides copy every message into a frame of its
 * own, so a real Buffer would cost an upload or a page a second copy: 5 to 9 % more processor time, and
 * no measurement could show that throughput with 1 MiB and 64 of 16 KiB loses less than 10 %.
 *
 * Framing uses only the length of a message and its method `copy`.
 */

/** The encoded fields, and the bytes of the last field. */
export type MessageParts = readonly [head: Buffer, tail: Buffer];

/** For gRPC alone. The tail must not change before the message has been sent. */
export function asOneBuffer(parts: MessageParts): Buffer {
  return new Joined(parts) as unknown as Buffer;
}

class Joined implements Pick<Buffer, 'length' | 'byteLength' | 'copy'> {
  readonly length: number;
  readonly #parts: MessageParts;

  constructor(parts: MessageParts) {
    this.#parts = parts;
    this.length = parts[0].length + parts[1].length;
  }

  get byteLength(): number {
    return this.length;
  }

  copy(target: Uint8Array, at = 0): number {
    const [head, tail] = this.#parts;
    const count = head.copy(target, at);
    return count + tail.copy(target, at + count);
  }
}
