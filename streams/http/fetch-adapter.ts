/** Turns what the Node.js handler writes into a standard `Response`. */
import type { IncomingMessage } from 'node:http';
import { Writable } from 'node:stream';
import type { Headers, Responder } from './responses.js';

const newline = 0x0a;

export class FetchResponder extends Writable implements Responder {
  readonly req: IncomingMessage;
  /** Resolves when the headers are written. Frameworks log rejections, so a client that has left gets 499. */
  readonly response: Promise<Response>;
  headersSent = false;
  readonly #headers: Headers = {};
  #resolve: (response: Response) => void = () => {};
  #body: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Completes the last write, once the reader wants more. */
  #resume: (() => void) | undefined;
  /** Whether the body so far ends with a blank line, as an event does. */
  #isBetweenEvents = true;

  constructor(request: IncomingMessage, signal: AbortSignal) {
    super();
    this.req = request;
    const abort = (): void => void this.destroy();
    signal.addEventListener('abort', abort);
    this.response = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.on('error', reject).once('close', () => {
        signal.removeEventListener('abort', abort);
        this.req.destroy();
        if (!this.headersSent) resolve(new Response(null, { status: 499 }));
      });
    });
    if (signal.aborted) abort();
  }

  getHeader(name: string): string | undefined {
    return this.#headers[name];
  }

  setHeader(name: string, value: string): void {
    this.#headers[name] = value;
  }

  writeHead(status: number, headers: Headers): void {
    this.headersSent = true;
    if (this.destroyed) return;
    const hasBody = status !== 204 && status !== 304 && this.req.method !== 'HEAD';
    const init = { status, headers: Object.assign(this.#headers, headers) };
    this.#resolve(new Response(hasBody ? this.#openBody() : null, init));
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    if (this.#body === undefined) return done();
    this.#resume = done;
    if (chunk.length > 0)
      this.#isBetweenEvents = chunk.at(-1) === newline && chunk.at(-2) === newline;
    // Readers may modify or transfer a chunk, and this one may be shared.
    this.#body.enqueue(new Uint8Array(chunk));
  }

  override _final(done: () => void): void {
    this.#body?.close();
    this.#body = undefined;
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    // An event stream may end after any event. Any other body must not look complete.
    if (
      this.#isBetweenEvents &&
      this.#headers['content-type'] === 'text/event-stream' &&
      !('stream-next-offset' in this.#headers)
    )
      this.#body?.close();
    else this.#body?.error(error ?? new Error('the response was aborted'));
    done(error);
  }

  #openBody(): ReadableStream<Uint8Array> {
    return new ReadableStream({
      start: (controller) => void (this.#body = controller),
      pull: () => {
        const resume = this.#resume;
        this.#resume = undefined;
        resume?.();
      },
      cancel: () => {
        this.#body = undefined;
        this.destroy();
      },
    });
  }
}
