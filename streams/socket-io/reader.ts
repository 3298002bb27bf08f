/**
 * Reads the stream: first what it still holds, from which sessions can be recovered, and then the live messages. A
 * reader that has missed messages starts again in the same way.
 */
import type { Deferred } from '../../common/call-scope.js';
import { Backoff, deferred, sleep, untilAborted } from '../../common/call-scope.js';
import { internal } from '../../client/internal.js';
import type { ErrorCode } from '../../proto/errors.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { StreamChunk, StreamInfo } from '../api/call-arguments.js';
import type { Context } from './context.js';
import { decodeFrame, framesIn } from './encoding.js';
import type { Message } from './messages.js';

const limits = { maxBytes: 64 * 2 ** 20, maxAgeSeconds: 3600 };

/** The reader's offset no longer exists. */
const lostCodes: ReadonlySet<ErrorCode> = new Set([
  'OFFSET_TRIMMED',
  'OFFSET_INVALID',
  'HISTORY_CHANGED',
  'WRONG_CLUSTER',
  'STREAM_NOT_FOUND',
]);

/** The place of a message in the stream. Positions compare as strings, and are the same on every instance. */
export type Position = string;

export interface Received {
  readonly message: Message;
  readonly frame: Buffer;
  readonly position: Position;
  /** False for a message from before the reader started. */
  readonly isLive: boolean;
}

export interface ReaderListener {
  /** The stream is read from its start. `registered` has the names of its consumers. */
  onLoad(registered: readonly string[]): void;
  /** Messages between the last and the next one are unknown. */
  onGap(): void;
  /** Live messages follow, after some were missed. */
  onResume(): void;
  onMessage(received: Received): void;
}

export class Reader {
  /** Every live message up to here has been passed to the listener. */
  position: Position = '';
  readonly #context: Context;
  readonly #listener: ReaderListener;
  /** Undefined until the stream is loaded. */
  #offset: string | undefined;
  #progress: Deferred<void> | undefined;

  constructor(context: Context, listener: ReaderListener) {
    this.#context = context;
    this.#listener = listener;
  }

  /** Creates the stream if necessary, and reads it up to its tail. */
  async load(): Promise<void> {
    const { streams, path, detached: signal } = this.#context;
    const { nextOffset, consumers } = await this.#inspectOrCreate();
    this.#listener.onLoad(consumers.map(({ name }) => name));
    try {
      for await (const chunk of streams.read(path, { perAppend: true, signal })) {
        if (chunk.nextOffset > nextOffset) break;
        this.#deliver(chunk, false);
      }
    } catch (error) {
      if (asLogLogError(error).code !== 'OFFSET_TRIMMED') throw error;
      this.#listener.onGap();
    }
    signal.throwIfAborted();
    // The tilde sorts after the index of every message in the append.
    this.position = `${nextOffset}.~`;
    this.#advance(nextOffset);
  }

  /** Reads until the instance is detached. Never rejects. */
  async follow(): Promise<void> {
    const { streams, path, clock, random, warnings, detached: signal } = this.#context;
    const backoff = new Backoff(random);
    while (!signal.aborted) {
      try {
        if (this.#offset === undefined) {
          await this.load();
          this.#listener.onResume();
        }
        const options = { from: this.#offset, follow: true, perAppend: true, signal };
        for await (const chunk of streams[internal].readUntilClosed(path, options)) {
          this.#deliver(chunk, true);
          this.#advance(chunk.nextOffset);
          backoff.reset();
        }
        throw new LogLogError('STREAM_CLOSED', `${path}: the stream was closed; delete it`);
      } catch (error) {
        if (signal.aborted) return;
        if (lostCodes.has(asLogLogError(error).code)) {
          this.#offset = undefined;
          warnings.missed(error);
        } else warnings.retrying(error);
        await sleep(clock, backoff.next(), signal).catch(() => {});
      }
    }
  }

  /** Resolves when every message that was stored before the call has been read. It needs a leader, and writes nothing. */
  async caughtUp(signal: AbortSignal): Promise<void> {
    const { streams, path } = this.#context;
    const info = await untilAborted(streams.inspect(path), signal);
    while (this.#offset === undefined || this.#offset < (info?.nextOffset ?? ''))
      await untilAborted((this.#progress ??= deferred()).promise, signal);
  }

  /** False for a position of a lost history, whose places the stream has reused. One that is trimmed passes unverified. */
  async isOfThisHistory(position: Position, signal: AbortSignal): Promise<boolean> {
    const { streams, path } = this.#context;
    const [offset] = position.split('.');
    try {
      for await (const _chunk of streams.read(path, { from: offset, to: offset, signal })) break;
      return true;
    } catch (error) {
      return asLogLogError(error).code === 'OFFSET_TRIMMED';
    }
  }

  async #inspectOrCreate(): Promise<Pick<StreamInfo, 'nextOffset' | 'consumers'>> {
    const { streams, path } = this.#context;
    for (;;) {
      const info = await streams.inspect(path);
      if (info !== undefined) return info;
      await streams.create(path, limits);
    }
  }

  #advance(offset: string): void {
    this.#offset = offset;
    this.#progress?.resolve();
    this.#progress = undefined;
  }

  #deliver({ data, nextOffset }: StreamChunk, isLive: boolean): void {
    const { warnings } = this.#context;
    let decoded: [Message, Buffer][] = [];
    try {
      decoded = framesIn(data).map((frame) => [decodeFrame(frame), frame]);
    } catch (error) {
      warnings.failed(error);
      this.#listener.onGap();
    }
    for (const [index, [message, frame]] of decoded.entries()) {
      const position = `${nextOffset}.${String(index).padStart(5, '0')}`;
      if (isLive) this.position = position;
      try {
        this.#listener.onMessage({ message, frame, position, isLive });
      } catch (error) {
        // It may come from a listener of the application, and must not stop later messages.
        warnings.failed(error);
      }
    }
  }
}
