/** GET and HEAD of a stream: catch-up reads, long polls, and the start of Server-Sent Events. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isDeepStrictEqual } from 'node:util';
import type { StreamData } from '../chunks.js';
import { Rejected } from '../rejected.js';
import { pageBytesMax, positionOf, readPage } from '../stream-page.js';
import type { StreamRecord } from '../stream-record.js';
import { isJson, isOffsetOf, offsetToken, streamAt } from '../stream-record.js';
import { cacheHeaders, isNotModified, prefersGzip } from './caching.js';
import type { StreamRange } from './catch-up-body.js';
import { catchUpBody, catchUpRange, checkReadable, pageBody, pieceBytes } from './catch-up-body.js';
import type { Gateway, Permission, StreamAccess } from './gateway.js';
import type { LivePage } from './live-page.js';
import { isText, readLivePage } from './live-page.js';
import { header } from './request-headers.js';
import type { Answer, Headers } from './responses.js';
import { nextCursor, positionHeaders } from './responses.js';
import { finalIdSuffix, SseReader } from './sse.js';

export interface ReadRequest {
  readonly gateway: Gateway;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly query: URLSearchParams;
  readonly access: StreamAccess;
  readonly permission: Permission;
}

/** Undefined if the response is a stream of events, which goes on. */
export async function read(given: ReadRequest): Promise<Answer | undefined> {
  const { query } = given;
  const offset = offsetIn(query);
  const live = query.get('live');
  if (live === null) return catchUp(given, offset ?? '-1');
  if (live !== 'long-poll' && live !== 'sse') {
    throw new Rejected(400, `live must be long-poll or sse, got '${live}'`);
  }
  if (offset === undefined)
    throw new Rejected(400, `live=${live} requires the offset parameter; use -1 or now`);
  return live === 'sse' ? follow(given, offset) : longPoll(given, offset);
}

export async function head({ gateway, access }: ReadRequest): Promise<Answer> {
  const stream = await gateway.current(access.path, false);
  const { contentType, ttlSeconds, expiresMs, tail } = stream;
  return {
    status: 200,
    headers: {
      'content-type': contentType,
      ...positionHeaders(gateway.store, stream, tail),
      ...(expiresMs !== undefined
        ? { 'stream-expires-at': new Date(expiresMs).toISOString() }
        : ttlSeconds !== undefined && { 'stream-ttl': String(ttlSeconds) }),
    },
  };
}

async function follow(given: ReadRequest, requested: string): Promise<Answer | undefined> {
  const { gateway, request, response, query, access } = given;
  // An EventSource reconnects to its original URL, and sends its position in this header.
  const lastId = header(request, 'last-event-id') || requested;
  const offset = lastId.replace(finalIdSuffix, '');
  const { stream, position } = await liveStart(given, offset);
  // 204 tells an EventSource to stop reconnecting.
  if (lastId !== offset && stream.isClosed && position === stream.tail) {
    return { status: 204, headers: positionHeaders(gateway.store, stream, position, offset) };
  }
  const at = { access, stream, offset, position, cursor: query.get('cursor') };
  new SseReader(gateway, response, at).start(stream);
  return undefined;
}

interface CatchUp {
  readonly range: StreamRange;
  readonly body: Content['body'];
}

async function catchUp(given: ReadRequest, offset: string): Promise<Answer> {
  const { gateway, request, access } = given;
  const attempt = (data: StreamData, stream: StreamRecord): CatchUp => {
    const range = catchUpRange(gateway, data, stream, startOf(data, stream, offset));
    return { range, body: catchUpBody(gateway, data, access.path, range) };
  };
  let found = mayBeSettled(gateway, access.path, offset)
    ? await gateway.read(access.path, attempt)
    : undefined;
  if (found === undefined || found.range.to === found.range.stream.tail) {
    await gateway.current(access.path, true);
    found = await gateway.read(access.path, attempt);
  }
  const { range, body } = found;
  const { stream, from, to } = range;
  const isCompressible = to - from > pieceBytes && (isText(stream) || isJson(stream.contentType));
  return dataAnswer(given, offset, range, {
    body,
    isUpToDate: to === stream.tail,
    isReusable: to < stream.tail || stream.isClosed,
    isGzip: isCompressible && prefersGzip(request),
  });
}

/** A range that ends before the tail never changes, so it needs no round trip to the leader. */
function mayBeSettled(gateway: Gateway, path: string, offset: string): boolean {
  const stream = streamAt(gateway.store, path);
  if (stream === undefined || stream.isGone || gateway.needsTouch(stream, true)) return false;
  const limit = Math.max(0, stream.tail - gateway.parts.catchUpBytesMax);
  // Other tokens mean something else when the stream has been created again.
  return isOffsetOf(stream, offset) && offset < offsetToken(stream, limit);
}

function startOf(data: StreamData, stream: StreamRecord, offset: string): number {
  return offset === 'now' ? stream.tail : positionOf(data, stream, offset);
}

/** Where a live read begins, after everything that was acknowledged before the call has been applied. */
async function liveStart(
  { gateway, access }: ReadRequest,
  offset: string,
): Promise<{ stream: StreamRecord; position: number }> {
  await gateway.current(access.path, true);
  return gateway.read(access.path, (data, stream) => ({
    stream,
    position: startOf(data, stream, offset),
  }));
}

async function longPoll(given: ReadRequest, offset: string): Promise<Answer> {
  const { gateway, query, response, access } = given;
  const { clock, random, longPollMs } = gateway.parts;
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  const endMs = clock.monotonicMs() + longPollMs;
  const { stream: first, position: from } = await liveStart(given, offset);
  const release = gateway.renewals.hold(access.path, first);
  const { stream, page } = await waitForPage(given, first, from, endMs, gone.signal).finally(
    release,
  );
  const range = { stream, from, to: page.next };
  const { bytes, isUpToDate } = page;
  const answer =
    bytes.length === 0
      ? {
          status: 204,
          headers: {
            'content-type': stream.contentType,
            ...rangeHeaders(gateway, offset, range, isUpToDate),
          },
        }
      : dataAnswer(given, offset, range, {
          body: pageBody(stream, bytes),
          isUpToDate,
          isReusable: true,
          isGzip: false,
        });
  const cursor = nextCursor(clock, random, query.get('cursor'));
  return { ...answer, headers: { ...answer.headers, 'stream-cursor': cursor } };
}

/** Resolves when there is data after `from`, the stream is closed, the time is up, or the client has disconnected. */
async function waitForPage(
  { gateway, access: { path } }: ReadRequest,
  first: StreamRecord,
  from: number,
  endMs: number,
  gone: AbortSignal,
): Promise<{ stream: StreamRecord; page: LivePage }> {
  const { clock, watchers } = gateway.parts;
  for (;;) {
    const leftMs = endMs - clock.monotonicMs();
    // Reporting that there is no new data requires a linearizable read.
    if (leftMs <= 0) await gateway.current(path, false);
    const { stream, page } = await gateway.read(path, (data, current) => {
      checkReadable(first, current, from);
      const whole = readLivePage(data, current, from, pageBytesMax);
      if (whole.bytes.length > 0 || leftMs > 0) return { stream: current, page: whole };
      // An incomplete character is acknowledged data too, and its remainder may never arrive.
      return { stream: current, page: { ...readPage(data, current, from), isUpToDate: true } };
    });
    if (page.bytes.length > 0 || stream.isClosed || gone.aborted || leftMs <= 0)
      return { stream, page };
    // A command may have been applied since the read, and would not wake a new watcher.
    if (isDeepStrictEqual(stream, streamAt(gateway.store, path)))
      await watchers.wait(path, leftMs, gone);
  }
}

interface Content {
  readonly body: NonNullable<Answer['body']>;
  readonly isUpToDate: boolean;
  /** True if a cache may serve the response after further appends. */
  readonly isReusable: boolean;
  readonly isGzip: boolean;
}

function dataAnswer(
  { gateway, request, permission }: ReadRequest,
  offset: string,
  range: StreamRange,
  { body, isUpToDate, isReusable, isGzip }: Content,
): Answer {
  const { stream, from, to } = range;
  const position = rangeHeaders(gateway, offset, range, isUpToDate);
  const content = {
    'content-type': stream.contentType,
    ...(isGzip && { 'content-encoding': 'gzip' }),
  };
  if (offset === 'now') return { status: 200, headers: { ...position, ...content }, body };
  // A 304 cannot remove a header from the cached response, so the ETag covers Stream-Up-To-Date too.
  const state = !isUpToDate ? ':partial' : stream.isClosed ? ':closed' : '';
  const etag = `"${stream.id}:${from}:${to}${state}${isGzip ? ':gzip' : ''}"`;
  const caching = cacheHeaders(permission, stream, isReusable && isOffsetOf(stream, offset));
  const headers = { ...position, ...caching, etag };
  if (isNotModified(request, etag)) return { status: 304, headers };
  return { status: 200, headers: { ...headers, ...content }, body };
}

function rangeHeaders(
  { store }: Gateway,
  offset: string,
  { stream, to }: StreamRange,
  isUpToDate: boolean,
): Headers {
  return {
    ...positionHeaders(store, stream, to, offset),
    ...(isUpToDate && { 'stream-up-to-date': 'true' }),
  };
}

/** Undefined if there is none. */
function offsetIn(query: URLSearchParams): string | undefined {
  const [offset, ...others] = query.getAll('offset');
  if (others.length > 0) throw new Rejected(400, 'the offset parameter must not be repeated');
  if (offset === '')
    throw new Rejected(400, 'the offset parameter is empty; use -1 to read from the start');
  return offset;
}
