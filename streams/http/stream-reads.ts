/** GET and HEAD of a stream: catch-up reads, long polls, and the start of Server-Sent Events. */
import type { IncomingMessage } from 'node:http';
import { hasCode } from '../state/rejected.js';
import { findLast, startOfRange } from '../service/last-appends.js';
import { isText } from '../service/live-page.js';
import type {
  CatchUp,
  LastRange,
  LastRequest,
  ResolvedOffset,
  StreamPage,
} from '../service/read-operations.js';
import { pageBytesMax } from '../state/stream-page.js';
import { isJson, isOffsetOf } from '../state/stream-record.js';
import { cacheHeaders, isNotModified, prefersGzip } from './caching.js';
import { catchUpBody, nextPage, pageStart, pieceBytes, rangeOf } from './catch-up-body.js';
import { checkUnconditional } from './conditions.js';
import { fetchRequestOf } from './fetch-request.js';
import { onServerClosing } from './closing-servers.js';
import type { HttpContext, Permission, StreamAccess } from './http-context.js';
import type { FromEnd, ReadStart } from './read-query.js';
import { parseReadQuery } from './read-query.js';
import { header } from './request-headers.js';
import type { Answer, Headers, Responder } from './responses.js';
import { answerOf, beforeClosing, isAbandoned, nextCursor, positionHeaders } from './responses.js';
import { finalIdSuffix, SseReader } from './sse.js';

export interface ReadRequest {
  readonly context: HttpContext;
  readonly request: IncomingMessage;
  readonly response: Responder;
  readonly query: URLSearchParams;
  readonly access: StreamAccess;
  readonly permission: Permission;
}

/** Returns undefined if the response is an event stream, which stays open. */
export async function read(given: ReadRequest): Promise<Answer | undefined> {
  if (given.query.get('view') === 'state') return state(given);
  try {
    return await readData(given);
  } catch (error) {
    if (!hasCode(error, 'OFFSET_TRIMMED')) throw error;
    const { saved } = await given.context.service.perform('reducerInput', {
      path: given.access.path,
    });
    if (saved === undefined) throw error;
    const message =
      'the data at this offset was trimmed; get ?view=state and continue at its offset';
    const answer = answerOf({ code: 'OFFSET_TRIMMED', message });
    return { ...answer, headers: { ...answer.headers, link: '<?view=state>; rel="state"' } };
  }
}

async function state({ context, access }: ReadRequest): Promise<Answer> {
  const { state, nextOffset, version } = await context.service.reductions.state(access.path);
  return {
    status: 200,
    headers: { 'content-type': 'application/json', 'stream-next-offset': nextOffset },
    body: `{"state":${state},"nextOffset":"${nextOffset}","version":${version}}`,
  };
}

function readData(given: ReadRequest): Promise<Answer | undefined> {
  const { start, live } = parseReadQuery(given.query);
  if (live === 'sse') return follow(given, start);
  if (live === 'long-poll') return longPoll(given, start);
  return typeof start === 'string' ? catchUp(given, start) : catchUpLast(given, start);
}

export async function head(given: ReadRequest): Promise<Answer> {
  const tail = await locate(given, 'now', false);
  const { contentType, ttlSeconds, expiresMs, maxBytes, maxAgeSeconds } = tail.stream;
  return {
    status: 200,
    headers: {
      'content-type': contentType,
      ...positionHeaders(tail),
      ...(expiresMs !== undefined
        ? { 'stream-expires-at': new Date(expiresMs).toISOString() }
        : ttlSeconds !== undefined && { 'stream-ttl': String(ttlSeconds) }),
      ...(maxBytes !== undefined && { 'stream-max-bytes': String(maxBytes) }),
      ...(maxAgeSeconds !== undefined && { 'stream-max-age': String(maxAgeSeconds) }),
    },
  };
}

async function follow(given: ReadRequest, requested: ReadStart): Promise<Answer | undefined> {
  const { context, request, response, query, access } = given;
  checkUnconditional(request);
  // An EventSource reconnects to its original URL, and sends its position in this header.
  const lastId = header(request, 'last-event-id') || requested;
  const start = typeof lastId === 'string' ? lastId.replace(finalIdSuffix, '') : lastId;
  const place = await locateLive(given, start);
  if (place === undefined) return undefined;
  // 204 tells an EventSource to stop reconnecting.
  if (lastId !== start && place.stream.isClosed && place.position === place.stream.tail) {
    return { status: 204, headers: positionHeaders(place) };
  }
  const reader = new SseReader(context, response, access, query.get('cursor'), place);
  reader.start(given.permission, startHeaders(start, place.offset));
  return undefined;
}

async function catchUp(given: ReadRequest, offset: string): Promise<Answer> {
  const request = { path: given.access.path, offset, ...catchUpLimits(given) };
  return rangeAnswer(given, offset, await given.context.service.perform('catchUp', request));
}

/** Returns undefined if the client has disconnected. */
async function catchUpLast(given: ReadRequest, start: FromEnd): Promise<Answer | undefined> {
  const range = await lastRange(given, start, catchUpLimits(given));
  if (range === undefined) return undefined;
  const answer = rangeAnswer(given, anchorOf(start), range);
  // Protocol clients continue until a response has this header.
  const end = start.isComplete && { 'stream-up-to-date': 'true' };
  return {
    ...answer,
    headers: { ...answer.headers, ...startHeaders(start, range.startOffset), ...end },
  };
}

function catchUpLimits({ context }: ReadRequest): { bytesMax: number; firstBytesMax: number } {
  // JSON has no Infinity.
  const bytesMax = Math.min(context.catchUpBytesMax, Number.MAX_SAFE_INTEGER);
  return { bytesMax, firstBytesMax: pieceBytes };
}

function lastRange(
  { context, access, response }: ReadRequest,
  { last, before = 'now' }: FromEnd,
  limits: Pick<LastRequest, 'bytesMax' | 'firstBytesMax'>,
): Promise<LastRange | undefined> {
  const request = { path: access.path, last, before, perAppend: false, ...limits };
  return findLast(context.service, request, () => isAbandoned(response));
}

/** The offset that decides how a response is cached. Like the start, the last appends move, so caches must revalidate them. */
function anchorOf(start: ReadStart): string {
  return typeof start === 'string' ? start : (start.before ?? '-1');
}

/** A read from the end reports where it starts, which is `before` for the previous page. */
function startHeaders(start: ReadStart, offset: string): Headers {
  return typeof start === 'string' ? {} : { 'stream-offset': offset };
}

function rangeAnswer(given: ReadRequest, offset: string, range: CatchUp): Answer {
  const { stream, from, position: to } = range;
  const isCompressible = to - from > pieceBytes && (isText(stream) || isJson(stream.contentType));
  return dataAnswer(given, offset, range, {
    from,
    body: catchUpBody(given.context.service, given.access.path, range),
    isUpToDate: to === stream.tail,
    isReusable: to < stream.tail || stream.isClosed,
    // Hosts of the Fetch API compress responses themselves, and Next.js drops Content-Encoding.
    isGzip:
      isCompressible && fetchRequestOf(given.request) === undefined && prefersGzip(given.request),
  });
}

function locate(
  { context, access }: ReadRequest,
  offset: string,
  isRead: boolean,
): Promise<ResolvedOffset> {
  return context.service.perform('locate', { path: access.path, offset, isRead });
}

/** Returns undefined if the client has disconnected. */
async function locateLive(
  given: ReadRequest,
  start: ReadStart,
): Promise<ResolvedOffset | undefined> {
  if (typeof start === 'string') return locate(given, start, true);
  const range = await lastRange(given, start, { firstBytesMax: 0 });
  return range && startOfRange(range);
}

async function longPoll(given: ReadRequest, requested: ReadStart): Promise<Answer | undefined> {
  const { service, memory } = given.context;
  const { clock, random } = service;
  const endMs = clock.monotonicMs() + given.context.longPollMs;
  const start = await locateLive(given, requested);
  if (start === undefined) return undefined;
  const page = await waitForPage(given, start, Math.max(0, endMs - clock.monotonicMs()));
  if (page === undefined) return undefined;
  const { stream, bytes, isUpToDate } = page;
  const answer =
    bytes.length === 0
      ? {
          status: 204,
          headers: { 'content-type': stream.contentType, ...rangeHeaders(page, isUpToDate) },
        }
      : dataAnswer(given, anchorOf(requested), beforeClosing(page), {
          from: pageStart(page),
          body: () => catchUpBody(service, given.access.path, rangeOf(memory, page)),
          isUpToDate,
          isReusable: true,
          isGzip: false,
        });
  const cursor = nextCursor(clock, random, given.query.get('cursor'));
  const headers = { ...answer.headers, ...startHeaders(requested, start.offset) };
  return { ...answer, headers: { ...headers, 'stream-cursor': cursor } };
}

/** Resolves when there is data, the stream is closed or the time is up; with undefined if the client has disconnected. */
async function waitForPage(
  { context, access, response }: ReadRequest,
  start: ResolvedOffset,
  timeoutMs: number,
): Promise<StreamPage | undefined> {
  if (response.destroyed) return undefined;
  const follower = context.service.followers.open(access.path, start, pageBytesMax);
  response.once('close', () => follower.stop());
  const timer = context.service.clock.after(timeoutMs, () => follower.interrupt());
  let isWaiting = true;
  onServerClosing(context.service.clock, response, () => {
    timer.cancel();
    if (isWaiting) follower.interrupt();
  });
  try {
    for (;;) {
      const page = await nextPage(context.memory, follower, 'wait', start);
      isWaiting = page !== undefined;
      // Reporting that there is no new data requires a linearizable read.
      if (page === undefined) return await nextPage(context.memory, follower, 'last', start);
      if (page.bytes.length > 0 || page.stream.isClosed) return page;
    }
  } finally {
    timer.cancel();
    follower.stop();
  }
}

interface Content {
  readonly from: number;
  readonly body: NonNullable<Answer['body']>;
  readonly isUpToDate: boolean;
  /** True if a cache may serve the response after further appends. */
  readonly isReusable: boolean;
  readonly isGzip: boolean;
}

function dataAnswer(
  { request, permission }: ReadRequest,
  offset: string,
  end: ResolvedOffset,
  { from, body, isUpToDate, isReusable, isGzip }: Content,
): Answer {
  const { stream } = end;
  const position = rangeHeaders(end, isUpToDate);
  const content = {
    'content-type': stream.contentType,
    ...(isGzip && { 'content-encoding': 'gzip' }),
  };
  if (offset === 'now') return { status: 200, headers: { ...position, ...content }, body };
  // A 304 cannot remove a header from the cached response, so the ETag covers Stream-Up-To-Date too.
  const state = !isUpToDate ? ':partial' : stream.isClosed ? ':closed' : '';
  const etag = `"${from}:${end.offset}${state}${isGzip ? ':gzip' : ''}"`;
  const caching = cacheHeaders(permission, stream, isReusable && isOffsetOf(stream, offset));
  const headers = { ...position, ...caching, etag };
  if (isNotModified(request, etag)) return { status: 304, headers };
  return { status: 200, headers: { ...headers, ...content }, body };
}

function rangeHeaders(end: ResolvedOffset, isUpToDate: boolean): Headers {
  return {
    ...positionHeaders(end),
    ...(isUpToDate && { 'stream-up-to-date': 'true' }),
  };
}
