/** Serves a NodeApi to another thread of this process. */
import type { Logger } from '../../common/logger.js';
import { grpcStatus } from '../../proto/errors.js';
import type { FromNode, Port, ToNode } from '../../proto/port.js';
import { transferable } from '../../proto/port.js';
import type { NodeApi } from '../../proto/methods.js';
import type { CallHandlers, CallStatus, ServerCall } from './server-call.js';
import { methodsOf } from './methods.js';
import { portRequests } from '../../proto/buffer-owners.js';

type PortToClient = Port<readonly FromNode[], ToNode>;

/** Handled messages are reported at either limit. The client stops sending only when many more bytes are unreported. */
const unreportedBytesMax = 64 * 2 ** 10;
const unreportedMessagesMax = 256;

export function servePort(port: PortToClient, service: NodeApi, logger: Logger): void {
  const methods = methodsOf(logger);
  const calls = new Map<number, PortCall>();
  const replies = new Replies(port);
  port.on('message', (message) => {
    if (message.type !== 'open') {
      calls.get(message.call)?.received(message);
      return;
    }
    const call = new PortCall(replies, message.call, () => calls.delete(message.call));
    calls.set(message.call, call);
    const serve = methods.get(message.path);
    if (serve === undefined) call.end({ code: grpcStatus.UNIMPLEMENTED, details: message.path });
    else serve(call, service);
    call.received(message);
  });
}

/** Posts together what one event and its promises produce, such as an acknowledgement and the pages of all readers. */
class Replies {
  readonly #port: PortToClient;
  #messages: FromNode[] = [];
  #buffers: ArrayBuffer[] = [];

  constructor(port: PortToClient) {
    this.#port = port;
  }

  add(message: FromNode, transferred?: ArrayBuffer): void {
    if (transferred !== undefined) this.#buffers.push(transferred);
    // A tick that is requested from a microtask runs after all microtasks.
    if (this.#messages.push(message) === 1) queueMicrotask(() => process.nextTick(this.#post));
  }

  readonly #post = (): void => {
    const [messages, buffers] = [this.#messages, this.#buffers];
    [this.#messages, this.#buffers] = [[], []];
    this.#port.postMessage(messages, buffers);
  };
}

/**
 * Memory needs no budget here. The application can take what it wants anyway, and its client limits what it sends
 * and asks for.
 */
class PortCall implements ServerCall {
  readonly queuedMessages = 0;
  readonly #replies: Replies;
  readonly #call: number;
  readonly #onEnd: () => void;
  #handlers: CallHandlers | undefined;
  /** What came while the call was paused. */
  readonly #waiting: ToNode[] = [];
  #isPaused = false;
  #isEnded = false;
  #unreported = { count: 0, bytes: 0 };

  constructor(replies: Replies, call: number, onEnd: () => void) {
    this.#replies = replies;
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
    this.#replies.add({ call: this.#call, type: 'message', message: bytes }, bytes.buffer);
    if (onSent !== undefined) queueMicrotask(onSent);
  }

  end({ code, details, metadata }: CallStatus = { code: 0, details: '' }): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#onEnd();
    const trailers = metadata?.toHttp2Headers() ?? {};
    this.#replies.add({ call: this.#call, type: 'end', status: { code, details, trailers } });
  }

  #handle(message: ToNode): void {
    if (this.#isEnded) return;
    if (message.type === 'message') this.#countTaken(message.message.length);
    if (message.type === 'finish') this.#handlers?.onHalfClose();
    else if (message.type !== 'cancel')
      this.#handlers?.onMessage(portRequests.receive(message.message));
  }

  #countTaken(bytes: number): void {
    const unreported = this.#unreported;
    unreported.count += 1;
    unreported.bytes += bytes;
    if (unreported.count < unreportedMessagesMax && unreported.bytes < unreportedBytesMax) return;
    this.#replies.add({ call: this.#call, type: 'taken', count: unreported.count });
    this.#unreported = { count: 0, bytes: 0 };
  }

  #cancelled(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#onEnd();
    this.#handlers?.onCancelled();
  }
}
