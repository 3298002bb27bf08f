/** What responses have in common. */
import type { ServerResponse } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { constants, createGzip } from 'node:zlib';
import type { Clock, RandomSource } from '../../common/clock.js';
import type { KeyValues } from '../../machine/key-value-store.js';
import type { Reply } from '../rejected.js';
import { issuedOffset } from '../stream-page.js';
import type { StreamRecord } from '../stream-record.js';

export type Headers = Record<string, string>;

export interface Answer {
  readonly status: number;
  readonly headers?: Headers | undefined;
  readonly body?: Buffer | string | StreamedBody;
}

/** A body that is produced on demand. It is compressed if the headers have `content-encoding: gzip`. */
export interface StreamedBody {
  /** In bytes, before compression. */
  readonly length: number;
  readonly pieces: AsyncIterable<Buffer>;
}

/** Stream content is untrusted: browsers must not sniff its type or run its scripts in the application's origin. */
const securityHeaders: Headers = {
  'x-content-type-options': 'nosniff',
  'content-security-policy': "sandbox; default-src 'none'",
};

/** Keeps the names that middleware has already added. */
export function addVary(response: ServerResponse, names: string): void {
  const earlier = response.getHeader('vary');
  response.setHeader('vary', earlier === undefined ? names : `${String(earlier)}, ${names}`);
}

export function writeHead(
  response: ServerResponse,
  status: number,
  { vary, ...headers }: Headers,
): void {
  if (vary !== undefined) addVary(response, vary);
  response.writeHead(status, { ...securityHeaders, ...headers });
}

/** Rejects if a streamed body fails or the client disconnects. */
export async function send(
  response: ServerResponse,
  { status, headers, body }: Answer,
): Promise<void> {
  const isGzip = headers?.['content-encoding'] === 'gzip';
  const length = typeof body === 'string' ? Buffer.byteLength(body) : (body?.length ?? 0);
  // In a response to HEAD, Content-Length would have to be that of GET.
  const hasLength = status !== 204 && status !== 304 && response.req.method !== 'HEAD' && !isGzip;
  writeHead(response, status, {
    'cache-control': 'no-store',
    ...headers,
    ...(hasLength && { 'content-length': String(length) }),
  });
  if (typeof body !== 'object' || Buffer.isBuffer(body)) response.end(body);
  else if (!isGzip) await pipeline(body.pieces, response);
  else await pipeline(body.pieces, createGzip({ level: constants.Z_BEST_SPEED }), response);
}

/** The response to a write, or to a rejected request. */
export function answerOf(store: KeyValues, { status, message, stream, producer }: Reply): Answer {
  return {
    status,
    headers: {
      ...(stream !== undefined && {
        ...positionHeaders(store, stream, stream.tail),
        // The protocol's pull request 243: so the next If-Match needs no request in between.
        etag: `"${issuedOffset(store, stream, stream.tail)}"`,
      }),
      ...(producer?.epoch !== undefined && { 'producer-epoch': String(producer.epoch) }),
      ...(producer?.sequence !== undefined && { 'producer-seq': String(producer.sequence) }),
      ...(producer?.expected !== undefined && {
        'producer-expected-seq': String(producer.expected),
      }),
      ...(producer?.received !== undefined && {
        'producer-received-seq': String(producer.received),
      }),
      ...(status === 415 && { 'accept-encoding': 'identity' }),
      ...(status === 429 || status === 503 ? { 'retry-after': '1' } : {}),
      ...(message !== undefined && { 'content-type': 'text/plain; charset=utf-8' }),
    },
    ...(message !== undefined && { body: `${message}\n` }),
  };
}

/** Of a response that ends at this position. */
export function positionHeaders(
  store: KeyValues,
  stream: StreamRecord,
  position: number,
  previous?: string,
): Headers {
  const isAtEnd = position === stream.tail;
  return {
    'stream-next-offset': issuedOffset(store, stream, position, previous),
    ...(isAtEnd && stream.isClosed && { 'stream-closed': 'true' }),
  };
}

/** Numbers of intervals since the first version of the protocol. */
const cursorStartMs = Date.UTC(2024, 9, 9);
const cursorIntervalMs = 20_000;
/** An hour. */
const cursorJumpMax = 180;

/**
 * Clients send it back with their next request, so that a cache does not answer with the same response again and again. It is
 * greater than the client's.
 */
export function nextCursor(clock: Clock, random: RandomSource, given: string | null): string {
  const interval = Math.floor((clock.wallMs() - cursorStartMs) / cursorIntervalMs);
  const last = /^\d{1,15}$/.test(given ?? '') ? Number(given) : -1;
  const next =
    interval > last ? interval : last + 1 + Math.floor(random.fraction() * cursorJumpMax);
  return String(next);
}
