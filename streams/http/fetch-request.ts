/** Presents a standard `Request` to the Node.js handler. */
import type { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { internal } from '../../client/internal.js';

export type FetchRequestClass = new (original: Request) => IncomingMessage;

/**
 * Only node:http, which is slow to import, is loaded on demand. A module of this package could have been replaced by a
 * deployment before the first request.
 */
export async function loadFetchRequest(): Promise<FetchRequestClass> {
  const http = await import('node:http');
  return class FetchRequest extends http.IncomingMessage {
    /** Not an ordinary field, because `authorize` receives this object, and middleware can add any field to a real request. */
    readonly [internal]: Request;
    #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;

    constructor(original: Request) {
      const { protocol, host, pathname, search } = new URL(original.url);
      super(Object.assign(new Socket(), protocol === 'https:' && { encrypted: true }));
      this[internal] = original;
      this.method = original.method;
      this.url = pathname + search;
      this.headers = { host, ...Object.fromEntries(original.headers) };
    }

    override _read(size: number): void {
      // IncomingMessage suspends reading ahead until its own method has run.
      super._read(size);
      this.#readChunk().catch(() => this.destroy());
    }

    async #readChunk(): Promise<void> {
      this.#reader ??= this[internal].body?.getReader();
      const chunk = await this.#reader?.read();
      this.complete = chunk?.done ?? true;
      this.push(this.complete ? null : chunk?.value);
    }
  };
}

/** The standard `Request` that this one presents, if any. */
export function fetchRequestOf(request: IncomingMessage): Request | undefined {
  return (request as { readonly [internal]?: Request })[internal];
}
