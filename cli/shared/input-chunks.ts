/** Reads a file or standard input until it ends or the command is stopped. */
import { createReadStream, fstatSync, open } from 'node:fs';
import { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { ReadStream } from 'node:tty';
import { promisify } from 'node:util';
import { reasonOf, untilAborted } from '../../common/call-scope.js';
import type { Chunks } from './frames.js';

const fileChunkBytes = 2 ** 20;

/** After a signal, the writer of a pipe usually has the same one, and gets this long to write its last lines. */
const drainMsMax = 10_000;

/** When a whole pipeline gets a signal, the end of the pipe can arrive this much earlier than the signal. */
const signalLagMsMax = 50;

export interface InputOptions {
  /** Stops any input but a pipe at once. */
  readonly interrupted: AbortSignal;
  /** Stops the input at once. */
  readonly failed?: AbortSignal;
  /** Set if the end of the input has an effect of its own, such as closing a stream. */
  readonly confirmsEnd?: boolean;
}

/** A stop throws instead of ending the input, so that half a line is never stored as an entry. */
export class InputChunks implements Chunks {
  readonly #file: string | undefined;
  readonly #options: InputOptions;
  #isPipe = false;

  constructor(file: string | undefined, options: InputOptions) {
    this.#file = file;
    this.#options = options;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer, void> {
    const { interrupted, failed, confirmsEnd } = this.#options;
    const stream: Readable =
      this.#file === undefined
        ? process.stdin
        : await untilAborted(openFile(this.#file), interrupted);
    this.#isPipe = stream instanceof Socket && !(stream instanceof ReadStream);
    const stop = AbortSignal.any([
      this.#isPipe ? drained(interrupted) : interrupted,
      ...(failed === undefined ? [] : [failed]),
    ]);
    const chunks: AsyncIterator<Buffer> = stream[Symbol.asyncIterator]();
    while (!stop.aborted) {
      const chunk = await untilAborted(chunks.next(), stop);
      if (chunk.done === true)
        return confirmsEnd ? this.confirmEnd() : interrupted.throwIfAborted();
      yield chunk.value;
    }
    // The stream has read ahead, and a pipe cannot take those bytes back.
    const buffered = stream.read(stream.readableLength) as Buffer | null;
    stream.destroy();
    if (buffered !== null) yield buffered;
    throw reasonOf(stop);
  }

  async confirmEnd(): Promise<void> {
    if (this.#isPipe) await sleep(signalLagMsMax);
    // The event loop runs timers before it delivers signals.
    await nextTurn();
    this.#options.interrupted.throwIfAborted();
  }
}

/** Returns a signal that follows `interrupted` after `drainMsMax`. */
function drained(interrupted: AbortSignal): AbortSignal {
  const controller = new AbortController();
  const start = (): void =>
    void setTimeout(() => controller.abort(interrupted.reason), drainMsMax).unref();
  if (interrupted.aborted) start();
  else interrupted.addEventListener('abort', start, { once: true });
  return controller.signal;
}

/** A file stream would wait for a named pipe in the thread pool, which blocks the exit. Only Linux can poll one reliably. */
async function openFile(file: string): Promise<Readable> {
  const fd = await promisify(open)(file, 'r');
  if (process.platform === 'linux' && fstatSync(fd).isFIFO())
    return new Socket({ fd, readable: true, writable: false });
  return createReadStream(file, { fd, highWaterMark: fileChunkBytes });
}
