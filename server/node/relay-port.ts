/** Carries relayed calls from a node's worker thread to the handlers in the application's thread. */
import { errorDetail } from '../../proto/error-codec.js';
import { LogLogError } from '../../proto/errors.js';
import type { Port } from '../../proto/port.js';
import { asBuffer, transferable } from '../../proto/port.js';
import type { RelayedCall, RelayHandler, RelayHost } from '../../proto/relay.js';
import { handlerFailure } from '../../proto/relay.js';

interface CallMessage extends Omit<RelayedCall, 'payload'> {
  readonly type: 'call';
  readonly call: number;
  readonly service: string;
  readonly bytes: Uint8Array;
}

/** Every call gets one, also a cancelled call, which counts against the node's limit until then. */
interface Result {
  readonly type: 'reply' | 'error';
  readonly call: number;
  readonly bytes: Uint8Array;
}

type ToApplication = CallMessage | { readonly type: 'cancel'; readonly call: number };
type ToWorker = Result | { readonly type: 'register' | 'unregister'; readonly service: string };

/** The side of the worker thread. */
export function forwardRelays(port: Port<ToApplication, ToWorker>, host: RelayHost): void {
  const registrations = new Map<string, () => void>();
  const pending = new Map<number, (result: Result) => void>();
  let lastCall = 0;
  const handlerOf =
    (service: string): RelayHandler =>
    async ({ log, right, payload }, signal) => {
      const call = ++lastCall;
      const cancel = (): void => port.postMessage({ type: 'cancel', call });
      signal.addEventListener('abort', cancel, { once: true });
      const bytes = transferable(payload);
      port.postMessage({ type: 'call', call, service, log, right, bytes }, [bytes.buffer]);
      const result = await new Promise<Result>((resolve) => pending.set(call, resolve));
      pending.delete(call);
      signal.removeEventListener('abort', cancel);
      if (result.type === 'error') throw errorDetail.decode(asBuffer(result.bytes));
      return asBuffer(result.bytes);
    };
  port.on('message', (message) => {
    if ('call' in message) return pending.get(message.call)?.(message);
    const { type, service } = message;
    if (type === 'register') registrations.set(service, host.register(service, handlerOf(service)));
    else registrations.get(service)?.();
  });
}

/** The side of the application. */
export class PortRelays implements RelayHost {
  readonly #port: Port<ToWorker, ToApplication>;
  readonly #handlers = new Map<string, RelayHandler>();
  readonly #running = new Map<number, AbortController>();

  constructor(port: Port<ToWorker, ToApplication>) {
    this.#port = port;
    port.on('message', (message) => {
      if (message.type === 'call') void this.#serve(message);
      else this.#running.get(message.call)?.abort();
    });
  }

  register(service: string, handler: RelayHandler): () => void {
    this.#handlers.set(service, handler);
    this.#port.postMessage({ type: 'register', service });
    return () => {
      if (this.#handlers.get(service) !== handler) return;
      this.#handlers.delete(service);
      this.#port.postMessage({ type: 'unregister', service });
    };
  }

  /** Cancels the running calls after the worker thread has ended. */
  abandon(): void {
    for (const controller of this.#running.values()) controller.abort();
  }

  async #serve({ call, service, log, right, bytes }: CallMessage): Promise<void> {
    const controller = new AbortController();
    this.#running.set(call, controller);
    try {
      const handler = this.#handlers.get(service);
      if (handler === undefined) {
        throw new LogLogError('UNAVAILABLE', `the service ${service} has stopped on this node`);
      }
      const reply = transferable(
        await handler({ log, right, payload: asBuffer(bytes) }, controller.signal),
      );
      this.#port.postMessage({ type: 'reply', call, bytes: reply }, [reply.buffer]);
    } catch (error) {
      this.#port.postMessage({
        type: 'error',
        call,
        bytes: errorDetail.encode(handlerFailure(error)),
      });
    } finally {
      this.#running.delete(call);
    }
  }
}
