/** Calls that wait for a session. They start in their order, or fail without having been sent. */
import { AsyncResource } from 'node:async_hooks';
import { listenForAbort } from '../../common/abort-listeners.js';
import { reasonOf } from '../../common/call-scope.js';
import type { LogLogError } from '../../proto/errors.js';
import { withOutcome } from '../../proto/errors.js';
import type {
  TailHandlers,
  TailStream,
  UploadHandlers,
  UploadStream,
} from '../../proto/service.js';
import type { WatchedSession } from './watched-session.js';

export type Start<Result> = (session: WatchedSession) => Result;

interface HeldCall {
  readonly start: Start<void>;
  fail(error: LogLogError): void;
}

interface HeldStream<Stream> {
  /** Undefined until the stream has started. */
  stream: Stream | undefined;
  /** Runs the operation now, or when the stream starts. */
  run(operation: (stream: Stream) => void): void;
  readonly close: () => void;
}

export class HeldCalls {
  readonly #calls = new Set<HeldCall>();

  get isEmpty(): boolean {
    return this.#calls.size === 0;
  }

  startAll(session: WatchedSession): void {
    for (const call of this.#takeAll()) call.start(session);
  }

  failAll(error: LogLogError): void {
    for (const call of this.#takeAll()) call.fail(withOutcome(error, 'none'));
  }

  unary<Reply>(start: Start<Promise<Reply>>, signal: AbortSignal): Promise<Reply> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(reasonOf(signal));
      // The call must carry the trace of its own caller, not that of the one who began the dial.
      const caller = new AsyncResource('LogLogHeldCall');
      const unlisten = listenForAbort(signal, () => {
        this.#calls.delete(call);
        call.fail(reasonOf(signal));
      });
      const call: HeldCall = {
        start(session) {
          unlisten();
          resolve(caller.runInAsyncScope(() => start(session)));
        },
        fail(error) {
          unlisten();
          reject(error);
        },
      };
      this.#calls.add(call);
    });
  }

  tail(start: Start<TailStream>, handlers: TailHandlers): TailStream {
    const held = this.#stream(start, handlers);
    return {
      credit: (pages) => held.run((stream) => stream.credit(pages)),
      finish: () => held.run((stream) => stream.finish()),
      close: held.close,
    };
  }

  upload<Message>(
    start: Start<UploadStream<Message>>,
    handlers: Omit<UploadHandlers<never>, 'onReply'>,
  ): UploadStream<Message> {
    const held = this.#stream(start, handlers);
    let unsent = 0;
    return {
      send(message) {
        if (held.stream !== undefined) return held.stream.send(message);
        unsent += 1;
        held.run((stream) => {
          unsent -= 1;
          if (stream.send(message) && unsent === 0) queueMicrotask(() => handlers.onDrain());
        });
        return false;
      },
      finish: () => held.run((stream) => stream.finish()),
      close: held.close,
    };
  }

  #stream<Stream extends { close(): void }>(
    start: Start<Stream>,
    handlers: Pick<TailHandlers, 'onClose'>,
  ): HeldStream<Stream> {
    const operations: ((stream: Stream) => void)[] = [];
    // The caller must have its stream before a handler runs.
    const end = (error?: LogLogError): void => queueMicrotask(() => handlers.onClose(error));
    const call: HeldCall = {
      start(session) {
        const stream = (held.stream = start(session));
        for (const operation of operations.splice(0)) operation(stream);
      },
      fail: end,
    };
    const held: HeldStream<Stream> = {
      stream: undefined,
      run: (operation) => {
        if (held.stream !== undefined) operation(held.stream);
        else if (this.#calls.has(call)) operations.push(operation);
      },
      close: () => (this.#calls.delete(call) ? end() : held.stream?.close()),
    };
    this.#calls.add(call);
    return held;
  }

  #takeAll(): HeldCall[] {
    const calls = [...this.#calls];
    this.#calls.clear();
    return calls;
  }
}
