/** Serves a NodeApi to another thread of this process. */
import type { Logger } from '../../common/logger.js';
import { grpcStatus } from '../../proto/errors.js';
import type { FromNode, Port, ToNode } from '../../proto/port.js';
import { asBuffer, transferable } from '../../proto/port.js';
import type { NodeApi } from '../../proto/methods.js';
import type { CallHandlers, CallStatus, ServerCall } from './server-call.js';
import { methodsOf } from './methods.js';

type PortToClient = Port<FromNode, ToNode>;

export function servePort(port: PortToClient, service: NodeApi, logger: Logger): void {
  const methods = methodsOf(logger);
  const calls = new Map<number, PortCall>();
  port.on('message', (message) => {
    if (message.type !== 'open') {
      calls.get(message.call)?.received(message);
      return;
    }
    const call = new PortCall(port, message.call, () => calls.delete(message.call));
    calls.set(message.call, call);
    const serve = methods.get(message.path);
    if (serve === undefined) call.end({ code: grpcStatus.UNIMPLEMENTED, details: message.path });
    else serve(call, service);
    call.received(message);
  });
}

/**
 * Memory needs no budget here. The application can take what it wants anyway, and its client limits what it sends
 * and asks for.
 */
class PortCall implements ServerCall {
  readonly queuedMessages = 0;
  readonly #port: PortToClient;
  readonly #call: number;
  readonly #onEnd: () => void;
  #handlers: CallHandlers | undefined;
  /** What came while the call was paused. */
  readonly #waiting: ToNode[] = [];
  #isPaused = false;
  #isEnded = false;

  constructor(port: PortToClient, call: number, onEnd: () => void) {
    this.#port = port;
    this.#call = call;
    this.#onEnd = onEnd;
  }

  start(handlers: CallHandlers): void {
    this.#handlers = handlers;
  }

  received(message: ToNode): void {
    if (message.type === 'cancel') this.#cancelled();
    else if (this.#isPaused) this.#waiting.push(message);
    else this.#handle(message);
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    while (!this.#isPaused) {
      const message = this.#waiting.shift();
      if (message === undefined) return;
      this.#handle(message);
    }
  }

  waitForCapacity(): undefined {
    return undefined;
  }

  send(message: Buffer, onSent?: () => void): void {
    if (this.#isEnded) return;
    const bytes = transferable(message);
    this.#port.postMessage({ call: this.#call, type: 'message', message: bytes }, [bytes.buffer]);
    if (onSent !== undefined) queueMicrotask(onSent);
  }

  end({ code, details, metadata }: CallStatus = { code: 0, details: '' }): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#onEnd();
    const trailers = metadata?.toHttp2Headers() ?? {};
    this.#port.postMessage({ call: this.#call, type: 'end', status: { code, details, trailers } });
  }

  #handle(message: ToNode): void {
    if (this.#isEnded) return;
    if (message.type === 'finish') this.#handlers?.onHalfClose();
    else if (message.type !== 'cancel') this.#handlers?.onMessage(asBuffer(message.message));
    if (message.type === 'message') this.#port.postMessage({ call: this.#call, type: 'taken' });
  }

  #cancelled(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#onEnd();
    this.#handlers?.onCancelled();
  }
}
