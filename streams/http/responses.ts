/** What responses have in common. */
import type { IncomingMessage } from 'node:http';
import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { constants, createGzip } from 'node:zlib';
import type { Clock, RandomSource } from '../../common/clock.js';
import { statusOf } from '../reply-status.js';
import type { Reply, StreamEnd } from '../state/rejected.js';
import { tailOffset } from '../state/rejected.js';
import type { ResolvedOffset } from '../service/read-operations.js';
import type { HttpMemory, Transfer } from './http-memory.js';

/** A shorter body fits into the send buffer of a socket, and costs less than its connection. */
const countedBytesMin = 16 * 2 ** 10;

/** What a streamed body keeps in memory: a piece that is being sent, the next one, and the state of zlib. */
const streamingBytes = 128 * 2 ** 10;
const gzipBytes = 256 * 2 ** 10;

export type Headers = Record<string, string>;

/** The part of a `ServerResponse` that the handler uses. */
export interface Responder extends Writable {
  readonly req: IncomingMessage;
  readonly headersSent: boolean;
  getHeader(name: string): string | number | string[] | undefined;
  setHeader(name: string, value: string): unknown;
  writeHead(status: number, headers: Headers): unknown;
}

export interface Answer {
  readonly status: number;
  readonly headers?: Headers | undefined;
  /** A function is called in the step that counts its result, so it can rely on the free memory. */
  readonly body?: Buffer | string | StreamedBody | (() => Buffer | StreamedBody);
}

/** A body that is produced on demand. It is compressed if the headers have `content-encoding: gzip`. */
export interface StreamedBody {
  /** In bytes, before compression. */
  readonly length: number;
  readonly pieces: AsyncIterable<Buffer>;
}

/** Keeps the names that middleware has already added. */
export function withVary(response: Responder, names: string): string {
  const earlier = response.getHeader('vary');
  return earlier === undefined ? names : `${String(earlier)}, ${names}`;
}

/**
 * For responses that a shutdown may end. `server.close()` of node:http waits for a connection that becomes idle later,
 * and a reconnecting reader would keep using it.
 */
export function closeConnection(request: IncomingMessage): Headers {
  // HTTP/2 forbids the header. A Request does not tell its version, but HTTP/2 without TLS is rare.
  const isHttp1 =
    request.httpVersionMajor === 1 ||
    (!request.httpVersionMajor &&
      ('connection' in request.headers || !('encrypted' in request.socket)));
  return isHttp1 ? { connection: 'close' } : {};
}

export function writeHead(
  response: Responder,
  status: number,
  headers?: Headers,
  length?: number,
): void {
  const all: Headers = { 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' };
  // Stream content is untrusted: browsers must not sniff its type or run its scripts in the application's origin.
  if (status !== 204) all['content-security-policy'] = "sandbox; default-src 'none'";
  if (length !== undefined) all['content-length'] = String(length);
  Object.assign(all, headers);
  if (all['vary'] !== undefined) all['vary'] = withVary(response, all['vary']);
  response.writeHead(status, all);
}

/** For a streamed body, returns a promise that rejects if the body fails or the client disconnects. */
export function send(
  memory: HttpMemory,
  response: Responder,
  { status, headers, body: given }: Answer,
): Promise<void> | undefined {
  const body = typeof given === 'function' ? given() : given;
  const isGzip = headers?.['content-encoding'] === 'gzip';
  const length = typeof body === 'string' ? Buffer.byteLength(body) : (body?.length ?? 0);
  // In a response to HEAD, Content-Length would have to be that of GET.
  const hasLength = status !== 204 && status !== 304 && response.req.method !== 'HEAD' && !isGzip;
  writeHead(response, status, headers, hasLength ? length : undefined);
  if (typeof body !== 'object' || Buffer.isBuffer(body)) {
    if (length >= countedBytesMin) countUntilClosed(memory, response, length);
    return void response.end(body);
  }
  const transfer = countUntilClosed(memory, response, streamingBytes + (isGzip ? gzipBytes : 0));
  const pieces = advancing(memory, transfer, body.pieces);
  if (!isGzip) return pipeline(pieces, response);
  return pipeline(pieces, createGzip({ level: constants.Z_BEST_SPEED }), response);
}

/** Whether the client has left, so that no `close` event may follow. */
export function isAbandoned(response: Responder): boolean {
  return response.destroyed || response.req.socket.destroyed;
}

function countUntilClosed(memory: HttpMemory, response: Responder, bytes: number): Transfer {
  const transfer = memory.open(bytes, () => response.destroy(new Error('the client has stalled')));
  if (isAbandoned(response)) memory.close(transfer);
  else response.once('close', () => memory.close(transfer));
  return transfer;
}

async function* advancing(
  memory: HttpMemory,
  transfer: Transfer,
  pieces: AsyncIterable<Buffer>,
): AsyncGenerator<Buffer, void> {
  for await (const piece of pieces) {
    yield piece;
    memory.advance(transfer, piece.length);
  }
}

const producerHeaders = [
  ['epoch', 'producer-epoch'],
  ['sequence', 'producer-seq'],
  ['expected', 'producer-expected-seq'],
  ['received', 'producer-received-seq'],
] as const;

/** The response to a write, or to a rejected request. */
export function answerOf(reply: Reply<StreamEnd>): Answer {
  const { message, stream, producer } = reply;
  const status = statusOf(reply);
  const headers =
    stream === undefined
      ? {}
      : positionHeaders({ stream, position: stream.tail, offset: tailOffset(reply) });
  // The ETag lets the client send its next If-Match without another request (pull request 243 of the protocol).
  if (stream !== undefined) headers['etag'] = `"${headers['stream-next-offset']}"`;
  if (producer !== undefined) {
    for (const [field, name] of producerHeaders) {
      if (producer[field] !== undefined) headers[name] = String(producer[field]);
    }
  }
  if (status === 415) headers['accept-encoding'] = 'identity';
  if (status === 429 || status === 503) headers['retry-after'] = '1';
  if (message === undefined) return { status, headers };
  headers['content-type'] = 'text/plain; charset=utf-8';
  return { status, headers, body: `${message}\n` };
}

/** The headers of a response that ends at this position. */
export function positionHeaders({
  stream,
  position,
  offset,
}: Omit<ResolvedOffset, 'stream'> & { readonly stream: StreamEnd }): Headers {
  const headers: Headers = { 'stream-next-offset': offset };
  if (position !== stream.tail || !stream.isClosed) return headers;
  headers['stream-closed'] = 'true';
  if (stream.error !== undefined) headers['stream-error'] = stream.error;
  return headers;
}

/**
 * The position as it was just before the stream was closed. A live read reports the closing after the last data instead of with
 * it, because `textStream()` and `bodyStream()` of @durable-streams/client 0.2.7 drop a response that they have read ahead if it
 * closes the stream.
 */
export function beforeClosing(end: ResolvedOffset): ResolvedOffset {
  return end.stream.isClosed ? { ...end, stream: { ...end.stream, isClosed: false } } : end;
}

/** A cursor is the number of intervals since the first version of the protocol. */
const cursorStartMs = Date.UTC(2024, 9, 9);
const cursorIntervalMs = 20_000;
/** The largest random step of a cursor, in intervals: one hour. */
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
