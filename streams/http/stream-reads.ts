/** GET and HEAD: what is there, what comes next, and which streams exist. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { asArray } from '../json-messages.js';
import { Rejected } from '../rejected.js';
import { existingStream } from '../state.js';
import type { Page } from '../stream-page.js';
import { positionOf, readPage } from '../stream-page.js';
import type { StreamRecord } from '../stream-record.js';
import { isJson, mediaType, offsetToken, padded, streamAt, streamKey } from '../stream-record.js';
import type { Gateway, Permission, StreamAccess } from './gateway.js';
import { header } from './request-headers.js';
import type { Answer, Headers } from './responses.js';
import { nextCursor, positionHeaders } from './responses.js';
import { SseReader } from './sse.js';

/** Smaller pages are not compressed. */
const compressedBytesMin = 1024;

const listedMax = 1000;

const compress = promisify(gzip);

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
  const { gateway, query, access } = given;
  const offset = offsetIn(query);
  const live = query.get('live');
  if (live === null) return catchUp(given, offset ?? '-1');
  if (live !== 'long-poll' && live !== 'sse') {
    throw new Rejected(400, `live must be long-poll or sse, got '${live}'`);
  }
  if (offset === undefined)
    throw new Rejected(400, `live=${live} requires the offset parameter; use -1 or now`);
  if (live === 'long-poll') return longPoll(given, offset);
  const { stream, position } = partFrom(gateway, await gateway.current(access.path, true), offset);
  const at = { access, stream, position, cursor: query.get('cursor') };
  new SseReader(gateway, given.response, at).start(stream);
  return undefined;
}

export async function head({ gateway, access }: ReadRequest): Promise<Answer> {
  const stream = await gateway.current(access.path, false);
  const { contentType, ttlSeconds, expiresMs, tail } = stream;
  return {
    status: 200,
    headers: {
      'content-type': contentType,
      ...positionHeaders(stream, tail),
      ...(expiresMs !== undefined
        ? { 'stream-expires-at': new Date(expiresMs).toISOString() }
        : ttlSeconds !== undefined && { 'stream-ttl': String(ttlSeconds) }),
    },
  };
}

/** In the order of their paths. */
export async function list({ gateway, query, access }: ReadRequest): Promise<Answer> {
  await gateway.barrier();
  const after = query.get('after');
  const range = {
    prefix: streamKey(access.path),
    from: after === null ? undefined : `${streamKey(after)}\0`,
    limit: listedMax,
  };
  const found = [...gateway.store.entries<StreamRecord>(range)];
  const streams = found
    .filter(([, { isGone }]) => !isGone)
    .map(([key, stream]) => ({
      path: key.slice(streamKey('').length),
      contentType: stream.contentType,
      nextOffset: offsetToken(stream, stream.tail),
      closed: stream.isClosed,
    }));
  const last = found.at(-1)?.[0].slice(streamKey('').length);
  const body = JSON.stringify({ streams, ...(found.length === listedMax && { after: last }) });
  return { status: 200, headers: { 'content-type': 'application/json' }, body };
}

/** What a response has of a stream. */
interface Part {
  readonly stream: StreamRecord;
  readonly position: number;
  readonly page: Page;
}

async function catchUp(given: ReadRequest, offset: string): Promise<Answer> {
  const { gateway, request, access, permission } = given;
  const settled = settledPart(gateway, access.path, offset);
  const part = settled ?? partFrom(gateway, await gateway.current(access.path, true), offset);
  if (offset === 'now') return pageAnswer(part, { 'cache-control': 'no-store' });
  const { stream, position, page } = part;
  const end = page.next === stream.tail && stream.isClosed ? ':closed' : '';
  const etag = `"${stream.id}:${position}:${page.next}${end}"`;
  // A stream that expires must hear of its readers.
  const isForever = settled !== undefined && (stream.ttlSeconds ?? stream.expiresMs) === undefined;
  const scope = permission === 'public' ? 'public' : 'private';
  const caching = isForever ? 'max-age=31536000, immutable' : 'no-cache';
  const answer = pageAnswer(part, { etag, 'cache-control': `${scope}, ${caching}` });
  const known = header(request, 'if-none-match')?.split(',') ?? [];
  if (known.some((tag) => tag.trim().replace(/^W\//, '') === etag)) {
    return { status: 304, headers: answer.headers };
  }
  return isForever ? compressed(request, answer) : answer;
}

/** A page below the end never changes, so the leader need not be asked whether there is more. */
function settledPart(gateway: Gateway, path: string, offset: string): Part | undefined {
  const stream = streamAt(gateway.store, path);
  if (stream === undefined || stream.isGone || gateway.needsTouch(stream, true)) return undefined;
  // Other tokens mean something else when the stream has been created again.
  if (!offset.startsWith(padded(stream.id)) || offset > offsetToken(stream, stream.tail)) {
    return undefined;
  }
  const part = partFrom(gateway, stream, offset);
  return part.page.next < stream.tail ? part : undefined;
}

function partFrom({ store }: Gateway, stream: StreamRecord, offset: string): Part {
  const position = offset === 'now' ? stream.tail : positionOf(store, stream, offset);
  return { stream, position, page: readPage(store, stream, position) };
}

async function longPoll(given: ReadRequest, offset: string): Promise<Answer> {
  const { gateway, query, response, access, permission } = given;
  const { clock, random, watchers, longPollMs } = gateway.parts;
  const gone = new AbortController();
  response.once('close', () => gone.abort());
  const endMs = clock.monotonicMs() + longPollMs;
  let part = partFrom(gateway, await gateway.current(access.path, true), offset);
  const { id } = part.stream;
  const token = offsetToken(part.stream, part.position);
  while (part.page.bytes.length === 0 && !part.stream.isClosed && !gone.signal.aborted) {
    const leftMs = endMs - clock.monotonicMs();
    if (leftMs > 0) await watchers.wait(access.path, leftMs, gone.signal);
    // Before it says that there is nothing new, this node must know that.
    const stream =
      leftMs > 0
        ? existingStream(gateway.store, access.path)
        : await gateway.current(access.path, false);
    if (stream.id !== id) throw new Rejected(410, 'the stream was deleted');
    part = partFrom(gateway, stream, token);
    if (leftMs <= 0) break;
  }
  const cursor = { 'stream-cursor': nextCursor(clock, random, query.get('cursor')) };
  if (part.page.bytes.length === 0) {
    return { status: 204, headers: { ...pageAnswer(part, cursor).headers } };
  }
  const scope = permission === 'public' ? 'public' : 'private';
  return pageAnswer(part, { ...cursor, 'cache-control': `${scope}, max-age=60` });
}

function pageAnswer({ stream, page }: Part, more: Headers): Answer {
  return {
    status: 200,
    headers: {
      'content-type': stream.contentType,
      ...positionHeaders(stream, page.next),
      ...(page.next === stream.tail && { 'stream-up-to-date': 'true' }),
      ...more,
    },
    body: isJson(stream.contentType) ? asArray(page.bytes) : page.bytes,
  };
}

/** Only what is kept by caches: the rest is read once. */
async function compressed(request: IncomingMessage, answer: Answer): Promise<Answer> {
  const { headers = {}, body = '' } = answer;
  const type = mediaType(headers['content-type'] ?? '');
  const isText = type.startsWith('text/') || type === 'application/json';
  if (!isText || body.length < compressedBytesMin) return answer;
  const vary = { ...headers, vary: 'accept-encoding' };
  if (!/\bgzip\b/.test(header(request, 'accept-encoding') ?? ''))
    return { ...answer, headers: vary };
  return {
    ...answer,
    headers: { ...vary, 'content-encoding': 'gzip' },
    body: await compress(body),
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
