/** Recognizes the requests of fetch-adapter.ts without loading it, because importing node:http takes long. */
import type { IncomingMessage } from 'node:http';

export const fetchRequest: unique symbol = Symbol('fetchRequest');

/** The standard `Request` that this one presents, if any. */
export function fetchRequestOf(request: IncomingMessage): Request | undefined {
  return (request as { readonly [fetchRequest]?: Request })[fetchRequest];
}
