/** Applies the limits of the access file to stream requests over HTTP. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { StreamRequest } from './stream-access.js';
import type { Allowed } from './principal.js';

export class StreamQuotas {
  readonly #exchanges = new WeakMap<IncomingMessage, Exchange>();

  /** Must be called before the request body arrives. */
  watch(request: IncomingMessage, response: ServerResponse): void {
    this.#exchanges.set(request, new Exchange(request, response));
  }

  /** Called for each authorized action of a request, and periodically for SSE. Throws RESOURCE_EXHAUSTED. */
  admit({ request }: StreamRequest, allowed: Allowed): void {
    this.#exchanges
      .get(request)
      ?.admit(request.method === 'GET' || request.method === 'HEAD', allowed);
  }
}

/** A request and its response. Their bodies are counted here, because clients can share a proxy's connection. */
class Exchange {
  readonly #url: string;
  #client: Allowed | undefined;
  /** Received before the client is identified. */
  #earlyBytes = 0;
  #isClosed = false;
  #closeStream: (() => void) | undefined;

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.#url = request.url ?? '';
    // A `data` listener would start to consume the body.
    request.push = this.#counting(request.push.bind(request));
    response.write = this.#counting(response.write.bind(response));
    // With HTTP/2, `end` calls `write`.
    if (request.httpVersionMajor < 2) response.end = this.#counting(response.end.bind(response));
    response.once('close', () => {
      this.#isClosed = true;
      this.#closeStream?.();
    });
  }

  admit(isRead: boolean, allowed: Allowed): void {
    const { rules, usage } = allowed;
    const isFirst = this.#client === undefined;
    if (isFirst || isRead) usage.checkRate(rules);
    if (isFirst && !isRead) usage.appended(this.#earlyBytes, rules.limits);
    if (isFirst && isRead && isLive(this.#url) && !this.#isClosed)
      this.#closeStream = usage.openStream(rules);
    this.#client = allowed;
  }

  #counting<Method extends (...given: never[]) => unknown>(method: Method): Method {
    const counting = (...given: never[]): unknown => {
      const bytes = bytesOf(given[0]);
      if (this.#client === undefined) this.#earlyBytes += bytes;
      else this.#client.usage.transferred(bytes, this.#client.rules.limits);
      return method(...given);
    };
    return counting as Method;
  }
}

function bytesOf(chunk: unknown): number {
  return typeof chunk === 'string' || chunk instanceof Uint8Array ? Buffer.byteLength(chunk) : 0;
}

function isLive(url: string): boolean {
  const query = url.indexOf('?');
  return query >= 0 && new URLSearchParams(url.slice(query)).has('live');
}
