/**
 * A link over a local socket. Each message is one frame. Lengths are little-endian.
 *
 * | bytes | field                                                   |
 * | ----- | ------------------------------------------------------- |
 * | 4     | length of the JSON                                      |
 * | 4     | length of the field `message`                           |
 * | n     | JSON of the other fields, in which `message` is `true`  |
 * | m     | the field `message`                                     |
 */
import { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { addEmitter } from '../../common/keep-alive.js';
import { afterEvent, systemClock } from '../../common/system.js';
import { batchBytesMax } from '../../proto/limits.js';
import type { Link } from './link.js';

const headBytes = 8;
const jsonBytesMax = 2 ** 20;

/** The largest message of loglog.proto, or the largest stream operation. */
const messageBytesMax = batchBytesMax + 2 ** 20;

export function socketLink<Sent extends object, Received>(socket: Duplex): Link<Sent, Received> {
  socket.on('error', () => socket.destroy());
  if (socket instanceof Socket && !socket.closed) addEmitter(socket);
  return {
    send(message) {
      if (!socket.writable) return;
      if (socket.writableCorked === 0) {
        socket.cork();
        afterEvent(() => socket.uncork());
      }
      for (const part of frameOf(message)) socket.write(part);
    },
    listen(onMessage, onClose) {
      if (socket.closed) return onClose();
      const reader = new FrameReader(onMessage);
      socket.once('close', onClose).on('data', (chunk: Buffer) => {
        try {
          reader.add(chunk);
        } catch {
          // A malformed frame ends only the link of its sender.
          socket.destroy();
        }
      });
    },
    close() {
      socket.end();
      // A process that is blocked would never read the rest. It retries the calls whose replies are dropped.
      systemClock.soon(() => socket.destroy());
    },
  };
}

export function frameOf(fields: object): Uint8Array[] {
  const { message } = fields as { message?: Uint8Array };
  const json = JSON.stringify(message === undefined ? fields : { ...fields, message: true });
  const head = Buffer.allocUnsafe(headBytes + Buffer.byteLength(json));
  head.writeUInt32LE(head.length - headBytes, 0);
  head.writeUInt32LE(message?.length ?? 0, 4);
  head.write(json, headBytes);
  return message === undefined ? [head] : [head, message];
}

/** Each `message` gets memory of its own, as if another thread had transferred it. */
export class FrameReader<Message> {
  readonly #onMessage: (message: Message) => void;
  /** The beginning of a frame, without any of its `message`. */
  #rest: Buffer = Buffer.alloc(0);
  #current: { fields: { message?: unknown }; bytes: Buffer; filled: number } | undefined;

  constructor(onMessage: (message: Message) => void) {
    this.#onMessage = onMessage;
  }

  /** Throws for a malformed frame. */
  add(chunk: Buffer): void {
    const input = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    let at = 0;
    for (;;) {
      if (this.#current === undefined) {
        if (input.length - at < headBytes) break;
        const [jsonBytes, messageBytes] = [input.readUInt32LE(at), input.readUInt32LE(at + 4)];
        if (jsonBytes > jsonBytesMax || messageBytes > messageBytesMax)
          throw new RangeError('a frame exceeds its limit');
        const end = at + headBytes + jsonBytes;
        if (end > input.length) break;
        const fields = JSON.parse(input.toString('utf8', at + headBytes, end)) as object;
        this.#current = { fields, bytes: Buffer.allocUnsafeSlow(messageBytes), filled: 0 };
        at = end;
      }
      const { fields, bytes, filled } = this.#current;
      const copied = input.copy(bytes, filled, at);
      at += copied;
      if ((this.#current.filled += copied) < bytes.length) break;
      this.#current = undefined;
      if (fields.message !== undefined) fields.message = bytes;
      this.#onMessage(fields as Message);
    }
    this.#rest = input.subarray(at);
  }
}
