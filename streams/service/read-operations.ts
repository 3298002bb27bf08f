/** Operations that read stream data. A read starts with `locate`, `locateLast` or `catchUp`, and may continue on any replica. */
import { isDeepStrictEqual } from 'node:util';
import { ownedCopy } from '../../proto/owned-bytes.js';
import type { StreamData } from '../state/chunks.js';
import { Rejected } from '../state/rejected.js';
import type { Point } from '../state/stamps.js';
import type { ListedAppend } from '../state/stream-offsets.js';
import {
  endPointOf,
  isLost,
  issuedOffset,
  listAppends,
  lostOffset,
  parseOffset,
  pointOf,
  trimmed,
} from '../state/stream-offsets.js';
import type { BackwardScan } from '../state/stream-page.js';
import { checkAt, pageBytesMax, readBytes, readPage, scanBackward } from '../state/stream-page.js';
import type { StreamRecord } from '../state/stream-record.js';
import {
  ageDeadlineMs,
  deadlineMs,
  hasLimits,
  isOffsetOf,
  offsetIdAt,
  offsetToken,
  tailOf,
  streamAt,
} from '../state/stream-record.js';
import type { AtPath, Gateway } from './gateway.js';
import {
  characterBytesMax,
  characterStart,
  incompleteBytes,
  isText,
  readLivePage,
} from './live-page.js';

/** How long one `page` waits for data. */
const waitMs = 15_000;

/** How long `page` waits if the wait cannot be cancelled, or if the stream must be checked for expiry. */
const shortWaitMs = 4000;

/** The shortest wait before a writer's lease is checked, in case this clock is ahead of the leader's. */
const leaseWaitMsMin = 500;

/** The most appends in a page that lists them. */
const pageAppendsMax = 4096;

const carriageReturn = 0x0d;
const lineFeed = 0x0a;

/** A position in a stream, and the offset that clients receive for it. */
export interface ResolvedOffset {
  readonly stream: StreamRecord;
  readonly position: number;
  readonly offset: string;
  /** The reader asked for the last appends, or for the start of a stream with limits. Its first page skips what is trimmed meanwhile. */
  readonly isAtStart?: boolean | undefined;
}

export interface AtOffset extends AtPath {
  /** An offset, `-1` or `now`. */
  readonly offset: string;
}

/** Continues a read that has seen the stream up to `tail`, whose offset has this `id`. */
export interface Continued extends AtPath {
  readonly id: number;
  readonly tail: number;
  readonly from: number;
  /** An offset that the read has received, at `from` or later. The read fails if the stream no longer has it. */
  readonly seen: string;
}

export interface LocateRequest extends AtOffset {
  /** Renews the TTL. */
  readonly isRead: boolean;
  /** Asks for `rest`, which saves a short read its second round trip. */
  readonly withRest?: Pick<PageRequest, 'perAppend'>;
  /** An offset, `-1` or `now`. Asks for `end`. */
  readonly to?: string;
}

export interface Located extends ResolvedOffset {
  /** Set if `bytes` is everything from the position to the tail. */
  readonly rest?: Pick<StreamPage, 'offset' | 'appends'>;
  readonly bytes?: Buffer;
  readonly end?: Pick<ResolvedOffset, 'position' | 'offset'>;
}

export async function locate(
  gateway: Gateway,
  { path, offset, isRead, withRest, to }: LocateRequest,
): Promise<Located> {
  await gateway.current(path, isRead);
  return gateway.read(path, (data, stream) => {
    const point = startOf(data, stream, offset);
    const { position } = point;
    const isAtStart = (offset === '-1' && hasLimits(stream)) || undefined;
    const start = {
      stream,
      position,
      offset: issuedOffset(data, stream, point, offset),
      isAtStart,
    };
    if (to !== undefined) {
      const end = endPointOf(data, stream, to);
      return {
        ...start,
        end: { position: end.position, offset: issuedOffset(data, stream, end, to) },
      };
    }
    if (withRest === undefined || stream.tail - position > pageBytesMax) return start;
    const [previous = ''] = start.offset.split('_');
    const request = { from: position, previous, bytesMax: pageBytesMax, mode: 'now' } as const;
    const first = (withRest.perAppend === true ? appendsIn : pageIn)(data, stream, request);
    if (first.position < stream.tail) return start;
    const rest = { offset: first.offset, ...(first.appends && { appends: first.appends }) };
    return { ...start, rest, bytes: first.bytes };
  });
}

export interface LastRequest extends AtPath {
  readonly last: number;
  /** An offset, `-1` or `now`. */
  readonly before: string;
  /** Otherwise a range of text starts with a whole character. */
  readonly perAppend: boolean;
  /** The range has fewer appends if they reach this size. */
  readonly bytesMax?: number;
  readonly firstBytesMax: number;
  /** The `unfinished` of the previous result. */
  readonly resumed?: UnfinishedScan;
}

export interface UnfinishedScan extends BackwardScan, Pick<Continued, 'id' | 'tail' | 'seen'> {
  /** The end of the range. */
  readonly to: number;
}

/** A range of a stream's last appends. */
export interface LastRange extends CatchUp {
  /** The offset at `from`. */
  readonly startOffset: string;
}

/** One step of the search for the last appends; see `findLast`. */
export async function locateLast(
  gateway: Gateway,
  request: LastRequest,
): Promise<LastRange | { readonly unfinished: UnfinishedScan }> {
  const { path, last, before, bytesMax = Infinity, resumed } = request;
  const step = (data: StreamData, stream: StreamRecord, to: number, scan: BackwardScan) => {
    const next = scanBackward(data, stream, scan, to - bytesMax);
    if (next.left === 0) return lastRange(data, stream, next.position, to, request);
    const [{ tail }, seen] = [stream, issuedOffset(data, stream, to)];
    return { unfinished: { ...next, id: offsetIdAt(stream, tail), tail, seen, to } };
  };
  if (resumed !== undefined) {
    const { id, tail, seen, to } = resumed;
    // A trim shortens the range. If nothing were left, the stream would look empty, so the read then fails.
    return continueRead(gateway, { path, id, tail, seen, from: to - 1 }, (data, stream) =>
      step(data, stream, to, resumed),
    );
  }
  await gateway.current(path, true);
  return gateway.read(path, (data, stream) => {
    const to = endPointOf(data, stream, before).position;
    return last === 0
      ? lastRange(data, stream, to, to, request)
      : step(data, stream, to, { position: to - 1, left: last });
  });
}

function lastRange(
  data: StreamData,
  stream: StreamRecord,
  boundary: number,
  to: number,
  { before, perAppend, firstBytesMax }: LastRequest,
): LastRange {
  const from = perAppend || boundary === to ? boundary : characterStart(data, stream, boundary);
  const firstEnd = Math.min(to, from + firstBytesMax);
  return {
    stream,
    from,
    startOffset: issuedOffset(data, stream, from),
    position: to,
    offset: issuedOffset(data, stream, to, before),
    // An empty range must not depend on tiered data.
    bytes: firstEnd > from ? readBytes(data, stream, from, firstEnd) : Buffer.alloc(0),
  };
}

export interface CatchUpRequest extends AtOffset {
  readonly bytesMax: number;
  readonly firstBytesMax: number;
}

/** The range from `from` to `position`. */
export interface CatchUp extends ResolvedOffset {
  readonly from: number;
  /** The start of the range. If tiered data is unavailable, the request fails while it can still get an error status. */
  readonly bytes: Buffer;
}

/** Up to the tail, or to the last whole character of the append that reaches `bytesMax`. */
export async function catchUp(gateway: Gateway, request: CatchUpRequest): Promise<CatchUp> {
  const { path, offset, bytesMax, firstBytesMax } = request;
  const attempt = (data: StreamData, stream: StreamRecord): CatchUp => {
    const from = startOf(data, stream, offset).position;
    const position = rangeEnd(data, stream, from + Math.max(bytesMax, characterBytesMax));
    const bytes = readBytes(data, stream, from, Math.min(position, from + firstBytesMax));
    return { stream, from, position, offset: issuedOffset(data, stream, position, offset), bytes };
  };
  if (mayBeSettled(gateway, request)) {
    const found = await gateway.read(path, attempt);
    if (found.position < found.stream.tail) return found;
  }
  await gateway.current(path, true);
  return gateway.read(path, attempt);
}

/** The bytes between two positions, regardless of where appends end. */
export function slice(
  gateway: Gateway,
  request: Continued & { readonly to: number },
): Promise<{ bytes: Buffer }> {
  return continueRead(gateway, request, (data, stream) => ({
    bytes: readBytes(data, stream, request.from, request.to),
  }));
}

export interface PageRequest extends Continued, Pick<ResolvedOffset, 'isAtStart'> {
  /** The stream id of the reader's first offset; see `issuedOffset`. */
  readonly previous: string;
  readonly bytesMax: number;
  /** `wait` waits a while for data. `last` is linearizable, and does not withhold an incomplete character. */
  readonly mode: 'now' | 'wait' | 'last';
  /** Asks for `appends`. */
  readonly perAppend?: boolean;
  /** If the page is longer, only its start is returned, and the reader fetches the rest with `slice`. */
  readonly firstBytesMax?: number;
}

/** Whole appends that end at `position`. */
export interface StreamPage extends ResolvedOffset {
  readonly bytes: Buffer;
  /** How much of the page follows `bytes`; see `firstBytesMax`. */
  readonly omittedBytes?: number;
  /** True if at most an incomplete character follows. */
  readonly isUpToDate: boolean;
  /** The page is text that starts with the LF of a CRLF. */
  readonly isInsideLineBreak: boolean;
  /** No incomplete character is withheld. */
  readonly appends?: readonly ListedAppend[];
}

export async function page(
  gateway: Gateway,
  request: PageRequest,
  signal?: AbortSignal,
): Promise<StreamPage> {
  const { path, mode } = request;
  const { clock, watchers, machine } = gateway.parts;
  if (mode === 'last') await gateway.current(path, false);
  const beganMs = clock.monotonicMs();
  const read = request.perAppend === true ? appendsIn : pageIn;
  for (let next = request; ;) {
    const { applied } = machine;
    const found = await continueRead(gateway, next, (data, stream) => {
      const from = next.from < stream.start ? stream.start : next.from;
      const result = read(data, stream, from === next.from ? next : { ...next, from });
      if (result.position - from > pageBytesMax) gateway.pauseReads();
      return result;
    });
    const { stream } = found;
    if (mode !== 'wait' || found.bytes.length > 0 || stream.isClosed || signal?.aborted)
      return found;
    // A reader that waits must learn of what is dropped meanwhile.
    next = { ...request, from: found.position, seen: found.offset, isAtStart: false };
    const endMs =
      beganMs + (signal === undefined || deadlineMs(stream) < Infinity ? shortWaitMs : waitMs);
    const nowMs = clock.monotonicMs();
    const leaseLeftMs = Math.max(gateway.leaseLeftMs(stream), beganMs + leaseWaitMsMin - nowMs);
    const leftMs = Math.min(endMs - nowMs, leaseLeftMs);
    if (leftMs <= 0) {
      await gateway.checkConnected();
      await gateway.touchIfDue(path);
      return found;
    }
    // A command may have been applied since the read, and would not wake a new watcher.
    if (machine.applied === applied || isDeepStrictEqual(stream, streamAt(gateway.store, path)))
      await watchers.wait(path, leftMs, signal);
  }
}

/** Renews the TTL on behalf of live readers. */
export async function renew(gateway: Gateway, { path }: AtPath): Promise<object> {
  await gateway.touchIfDue(path);
  return {};
}

type PageRange = Omit<PageRequest, 'path' | 'id' | 'tail' | 'seen'>;

function pageIn(
  data: StreamData,
  stream: StreamRecord,
  { from, previous, bytesMax, mode, firstBytesMax = Infinity }: PageRange,
): StreamPage {
  const whole = readLivePage(data, stream, from, bytesMax);
  // An incomplete character is acknowledged data too, and its remainder may never arrive.
  const { bytes, next } =
    mode === 'last' && whole.bytes.length === 0 ? readPage(data, stream, from) : whole;
  const omittedBytes = bytes.length - firstBytesMax;
  return {
    stream,
    position: next,
    offset: issuedOffset(data, stream, next, previous),
    ...(omittedBytes > 0
      ? { bytes: ownedCopy(bytes.subarray(0, firstBytesMax)), omittedBytes }
      : { bytes }),
    isUpToDate: whole.isUpToDate,
    isInsideLineBreak:
      bytes[0] === lineFeed &&
      isText(stream) &&
      from > stream.start &&
      readBytes(data, stream, from - 1, from)[0] === carriageReturn,
  };
}

function appendsIn(
  data: StreamData,
  stream: StreamRecord,
  { from, previous, bytesMax }: PageRange,
): StreamPage {
  const { bytes, next, appends } = readPage(data, stream, from, bytesMax, pageAppendsMax);
  const listed = listAppends(data, stream, from, appends, previous);
  return {
    stream,
    position: next,
    offset: listed.at(-1)?.[1] ?? issuedOffset(data, stream, next, previous),
    bytes,
    isUpToDate: next === stream.tail,
    isInsideLineBreak: false,
    appends: listed,
  };
}

async function continueRead<Result>(
  gateway: Gateway,
  { path, id, tail, from, seen, isAtStart }: Continued & Pick<ResolvedOffset, 'isAtStart'>,
  attempt: (data: StreamData, stream: StreamRecord) => Result,
): Promise<Result> {
  const continues = (stream: StreamRecord | undefined): boolean =>
    stream !== undefined && stream.tail >= tail && offsetIdAt(stream, tail) === id;
  // This replica may be behind the one that the read started on.
  if (!continues(streamAt(gateway.store, path))) await gateway.barrier();
  while (gateway.readPause !== undefined) await gateway.readPause;
  return gateway.read(path, (data, stream) => {
    if (continues(stream)) {
      if (!hasOffset(data, stream, seen)) throw lostOffset(stream, seen);
      if (stream.start <= from || isAtStart === true) return attempt(data, stream);
      if (hasLimits(stream)) throw trimmed(stream, seen);
    } else {
      const isKnown = isOffsetOf(stream, offsetToken({ id }, { position: tail }));
      if (isKnown || isLost(data, stream, id, isKnown)) throw lostOffset(stream, seen);
    }
    throw new Rejected(
      'OFFSET_TRIMMED',
      'the stream was deleted or trimmed during the read; read again from -1',
    );
  });
}

/** Compares only the check, which a trimmed offset no longer has. */
function hasOffset(data: StreamData, stream: StreamRecord, offset: string): boolean {
  const { position = -1, check } = parseOffset(offset) ?? {};
  return position < stream.start || checkAt(data, stream, position) === check;
}

function startOf(data: StreamData, stream: StreamRecord, offset: string): Point {
  return offset === 'now' ? tailOf(stream) : pointOf(data, stream, offset);
}

function rangeEnd(data: StreamData, stream: StreamRecord, limit: number): number {
  const end = limit < stream.tail ? readPage(data, stream, limit - 1, 1).next : stream.tail;
  if (end === stream.tail) return end;
  return end - incompleteBytes(stream, readBytes(data, stream, end - characterBytesMax, end));
}

/** A range that ends before the tail never changes, so it needs no round trip to the leader. */
function mayBeSettled(gateway: Gateway, { path, offset, bytesMax }: CatchUpRequest): boolean {
  const stream = streamAt(gateway.store, path);
  if (stream === undefined || stream.isGone || gateway.needsTouch(stream, true)) return false;
  if (gateway.parts.time.nowMs >= ageDeadlineMs(stream)) return false;
  // Other tokens mean something else when the stream has been created again.
  const position = Math.max(0, stream.tail - bytesMax);
  return isOffsetOf(stream, offset) && offset < offsetToken(stream, { position });
}
