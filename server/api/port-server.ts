/** Serves a NodeApi to another thread, or to another process of the data directory. */
import type { Logger } from '../../common/logger.js';
import { afterEvent } from '../../common/system.js';
import { assert, grpcStatus } from '../../proto/errors.js';
import { statusFromError } from '../../proto/grpc.js';
import type { LocalCall } from '../../proto/local-relay.js';
import type { FromNode, Port, PortStatus, ToNode } from '../../proto/port.js';
import { asBuffer, transferable } from '../../proto/port.js';
import { handlerFailure } from '../../proto/relay.js';
import type { NodeApi } from '../../proto/methods.js';
import type { CallHandlers, CallStatus, ServerCall } from './server-call.js';
import { methodsOf } from './methods.js';
import { portRequests } from '../../proto/buffer-owners.js';

type PortToClient = Port<readonly FromNode[], ToNode>;

/** Handled messages are reported at either limit. The client stops sending only when many more bytes are unreported. */
const unreportedBytesMax = 64 * 2 ** 10;
const unreportedMessagesMax = 256;

/** What a port reaches besides the node itself. */
export interface PortRoutes {
  /** The node, or another member of its cluster. */
  serviceAt(address: string): NodeApi;
  relay(call: LocalCall, signal: AbortSignal): Promise<Buffer>;
}

const neverAborted = new AbortController().signal;

/** Returns a function that cancels all calls, for when the other side is gone. */
export function servePort(
  port: PortToClient,
  service: NodeApi,
  logger: Logger,
  routes?: PortRoutes,
): () => void {
  const methods = methodsOf(logger);
  const calls = new Map<number, Pick<PortCall, 'received'>>();
  const replies = new Replies(port);
  const relay = async (request: Extract<ToNode, { type: 'relay' }>): Promise<void> => {
    const { call, log, right, canCancel, message } = request;
    const controller = canCancel ? new AbortController() : undefined;
    if (controller !== undefined) calls.set(call, { received: () => controller.abort() });
    try {
      assert(routes !== undefined, 'only the port of a data directory gets relayed calls');
      const local = { service: request.service, log, right, payload: asBuffer(message) };
      const reply = await routes.relay(local, controller?.signal ?? neverAborted);
      replies.add({ call, type: 'message', message: reply });
    } catch (error) {
      replies.add({
        call,
        type: 'end',
        status: portStatus(statusFromError(handlerFailure(error))),
      });
    }
    calls.delete(call);
  };
  port.on('message', (message) => {
    if (message.type === 'relay') return void relay(message);
    if (message.type !== 'open') return calls.get(message.call)?.received(message);
    const call = new PortCall(replies, message.call, () => calls.delete(message.call));
    calls.set(message.call, call);
    const serve = methods.get(message.path);
    const { address } = message;
    if (serve === undefined) call.end({ code: grpcStatus.UNIMPLEMENTED, details: message.path });
    else serve(call, (address === undefined ? undefined : routes?.serviceAt(address)) ?? service);
    call.received(message);
  });
  return () => calls.forEach((each, call) => each.received({ call, type: 'cancel' }));
}

function portStatus({ code, details, metadata }: CallStatus): PortStatus {
  return { code, details, trailers: metadata?.toHttp2Headers() ?? {} };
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
    if (this.#messages.push(message) === 1) afterEvent(this.#post);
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
    if (onSent !== undefined) void Promise.resolve().then(onSent);
  }

  end(status: CallStatus = { code: 0, details: '' }): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#onEnd();
    this.#replies.add({ call: this.#call, type: 'end', status: portStatus(status) });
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
