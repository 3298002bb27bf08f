/**
 * Creates, appends to and deletes one stream. Nothing changes before every reason to reject has been checked. Their
 * order matters to clients: the retry of a request that succeeded must learn that, and not what has happened since.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { LogLogError } from '../../proto/errors.js';
import { inheritCheckpoint } from './checkpoints.js';
import { appendBytes } from './chunks.js';
import { pointFor } from './command-positions.js';
import { ColdData } from './extents.js';
import type { FeedWriter } from './feed-index.js';
import { holdTrim } from './held-trims.js';
import { noteAppend } from './work-items.js';
import { messagesIn } from './json-messages.js';
import { extendedEndMs, outagesMs } from './outages.js';
import type { Reply } from './rejected.js';
import { Rejected } from './rejected.js';
import type { Removal } from './removal.js';
import {
  enforceLimits,
  expireStream,
  removeBeginning,
  removeStream,
  scheduled,
  scheduleExpiry,
  trimmedTo,
} from './removal.js';
import { checkFits, checkLimits, checkSameLimits, initialLimits } from './retention-checks.js';
import { checkUnrouted } from './routes.js';
import type { Range } from './shared-ranges.js';
import { sharedKey } from './shared-ranges.js';
import type { Point, Stamp } from './stamps.js';
import { stampOf } from './stamps.js';
import type {
  AppendCommand,
  CreateCommand,
  StreamCommand,
  TouchCommand,
} from './stream-command.js';
import { isRepeated, lastSequence, recordRequest } from './stream-producers.js';
import type { ProducerRequest, StreamRecord } from './stream-record.js';
import {
  activeStreamAt,
  isJson,
  mediaType,
  offsetIdAt,
  offsetToken,
  streamAt,
  streamKey,
  tailOf,
  writeActiveStream,
} from './stream-record.js';

/** The depth of forks is limited because a read walks the whole chain of sources. */
const forksNestedMax = 64;

export const contentTypeDefault = 'application/octet-stream';

type Mutable<Type> = { -readonly [Key in keyof Type]: Type[Key] };

/** One command at its place in the log. */
export interface Step extends Removal {
  /** A number that no other stream has. */
  readonly id: number;
  /** See `Stamp`. */
  readonly place: number;
  readonly bytes: Buffer;
  /** Receives what `Applied.changed` reports. */
  readonly changed: string[];
  /** See lineages.ts. */
  readonly restoredId: number;
  /** Undefined if there is no feed. */
  readonly feeds: FeedWriter | undefined;
}

const unresolved: Reply = {
  code: 'UNAVAILABLE',
  message: 'the stream changed while an offset in its tiered data was being resolved; retry',
  needsPosition: true,
};

export function replyTo(step: Step, command: StreamCommand): Reply {
  const { store, timeMs } = step;
  step.changed.push(command.path);
  const stored = activeStreamAt(store, command.path);
  const found = expireStream(step, command.path, timeMs, stored)
    ? streamAt(store, command.path)
    : stored;
  if (command.op === 'create' && command.source !== undefined) {
    expireStream(step, command.source, timeMs);
  }
  try {
    return carryOut(step, command, found);
  } catch (error) {
    if (error instanceof Rejected) return error.reply;
    if (error instanceof ColdData) return unresolved;
    throw error;
  }
}

function carryOut(step: Step, command: StreamCommand, found: StreamRecord | undefined): Reply {
  const { store } = step;
  const { op, path } = command;
  if (found === undefined) checkUnrouted(store, path);
  switch (op) {
    case 'create':
      return create(step, command);
    case 'append':
      if (command.isFirst) return appendFirst(step, command, found);
      return append(step, command, existing(found));
    case 'touch':
      return { code: 'DONE', stream: touch(step, command, existing(found)) };
    case 'delete':
      checkEnd(existing(found), command.ifMatch);
      removeStream(step, path, existing(found));
      return { code: 'DONE' };
    default:
      throw new LogLogError(
        'FORMAT_UNKNOWN',
        `unknown stream command '${String(op)}'; upgrade LogLog on this node`,
      );
  }
}

/** Throws STREAM_NOT_FOUND or STREAM_DELETED if there is none. */
export function existingStream(store: KeyValues, path: string): StreamRecord {
  const stream = streamAt(store, path);
  if (stream === undefined) checkUnrouted(store, path);
  return existing(stream);
}

function existing(stream: StreamRecord | undefined): StreamRecord {
  if (stream === undefined)
    throw new Rejected('STREAM_NOT_FOUND', 'stream not found; create it first');
  if (!stream.isGone) return stream;
  throw new Rejected('STREAM_DELETED', 'the stream was deleted; its forks are still readable');
}

function write(store: KeyValues, path: string, stream: StreamRecord): StreamRecord {
  store.set(streamKey(path), stream);
  return stream;
}

/** Only this ends a writer's lease, so a late renewal succeeds unless a reader has been waiting. */
function touch(step: Step, { path, isRead }: TouchCommand, stream: StreamRecord): StreamRecord {
  const { store, timeMs } = step;
  const used = enforceLimits(step, path, isRead ? { ...stream, usedMs: timeMs } : stream, timeMs);
  const { leaseEndMs = Infinity, outagesMs: recordedMs, ...unleased } = used;
  if (leaseEndMs <= timeMs) {
    const endMs = extendedEndMs(store, leaseEndMs, recordedMs);
    return endMs <= timeMs
      ? write(store, path, { ...unleased, isClosed: true, error: 'lease-expired' })
      : write(store, path, { ...unleased, ...leaseUntil(store, endMs) });
  }
  return used === stream ? stream : write(store, path, used);
}

/** Has no undefined field; see `writeActiveStream`. */
function leaseUntil(
  store: KeyValues,
  leaseEndMs: number,
): Pick<StreamRecord, 'leaseEndMs' | 'outagesMs'> {
  const totalMs = outagesMs(store);
  return totalMs === undefined ? { leaseEndMs } : { leaseEndMs, outagesMs: totalMs };
}

function appendFirst(step: Step, command: AppendCommand, found: StreamRecord | undefined): Reply {
  const { path, contentType, closes: isClosed, sequence } = command;
  checkFree(found);
  return create(step, { op: 'create', path, contentType, isClosed }, sequence);
}

/** Throws unless a first append can create a stream in place of `found`. */
export function checkFree(found: StreamRecord | undefined): void {
  if (found === undefined) return;
  if (found.isGone) throw heldByForks();
  const message = 'the stream already exists; read it, and pass its nextOffset as expect';
  throw new Rejected('CONDITION_FAILED', message, { stream: found });
}

function heldByForks(): Rejected {
  return new Rejected(
    'STREAM_CONFLICT',
    'the path belongs to a deleted stream that still has forks; delete them or use another path',
  );
}

function create(step: Step, command: CreateCommand, sequence?: string): Reply {
  const { store, timeMs, id, isLimitsVersion } = step;
  const {
    op: _,
    resolved: _resolved,
    path,
    contentType: wanted,
    isClosed,
    leaseMs,
    ...wish
  } = command;
  if (isLimitsVersion) checkLimits(command);
  const found = streamAt(store, path);
  if (found !== undefined) return createAgain(found, command, isLimitsVersion);
  const stamp = step.stamps && stampOf(step.stamps, step.place);
  const source = wish.source === undefined ? undefined : sourceOf(store, command, wish.source);
  const contentType = wanted ?? source?.stream.contentType ?? contentTypeDefault;
  // The gateway did not know the type of the source.
  const isText = wanted === undefined && isJson(contentType) && step.bytes.length > 0;
  const bytes = isText ? messagesIn(step.bytes) : step.bytes;
  const cut = source?.cut ?? { position: 0, check: stamp?.check };
  const hasLifetime = wish.ttlSeconds !== undefined || wish.expiresMs !== undefined;
  const { ttlSeconds, expiresMs } = hasLifetime ? wish : (source?.stream ?? {});
  const limits = isLimitsVersion ? initialLimits(store, command, contentType, source) : {};
  checkFits(limits, bytes);
  if (bytes.length > 0) addData(step, path, id, cut, bytes, stamp);
  if (source !== undefined) addFork(step, source);
  const empty: StreamRecord = {
    id,
    contentType,
    wish,
    ttlSeconds,
    expiresMs,
    isClosed,
    usedMs: timeMs,
    start: source?.stream.start ?? 0,
    tail: cut.position,
    source: source && { path: source.path, cut: cut.position, check: cut.check },
    depth: source === undefined ? 0 : source.stream.depth + 1,
    forks: 0,
    isGone: false,
    producers: 0,
    ...(leaseMs !== undefined && leaseUntil(store, timeMs + leaseMs)),
    ...limits,
    ...(sequence !== undefined && { sequence }),
    ...initialChecks(source?.stream, cut),
  };
  const record = extended(empty, bytes, stamp);
  if (bytes.length > 0) step.feeds?.add(path, record, bytes, stamp);
  if (!isLimitsVersion) scheduleExpiry(store, path, record);
  const stream = isLimitsVersion
    ? enforceLimits(step, path, scheduled(store, path, record), timeMs)
    : record;
  return { code: 'CREATED', stream: write(store, path, stream) };
}

function addFork({ store, id, isLimitsVersion }: Step, { path, stream, cut }: Source): void {
  write(store, path, { ...stream, forks: stream.forks + 1 });
  inheritCheckpoint(store, stream.id, id, cut.position);
  if (isLimitsVersion)
    store.set(sharedKey(stream.id, id), [stream.start, cut.position] satisfies Range);
}

/** Up to its cut, a fork has the checks of its source. */
function initialChecks(source: StreamRecord | undefined, { check }: Point): Partial<StreamRecord> {
  if (check === undefined) return {};
  const { startCheck, stampedAfter } = source ?? { startCheck: check };
  return {
    ...(startCheck !== undefined && { startCheck }),
    tailCheck: check,
    ...(stampedAfter !== undefined && { stampedAfter }),
  };
}

/** A copy of the record that ends after the bytes. */
function extended(
  stream: StreamRecord,
  { length }: Buffer,
  stamp: Stamp | undefined,
): Mutable<StreamRecord> {
  const next: Mutable<StreamRecord> = { ...stream };
  next.tail += length;
  if (length === 0 || stamp === undefined) return next;
  if (stream.tailCheck === undefined) next.stampedAfter = stream.tail;
  next.tailCheck = stamp.check;
  return next;
}

/** Succeeds if the request matches the one that created the stream. Later changes do not matter, except for closing. */
function createAgain(
  stream: StreamRecord,
  command: CreateCommand,
  isLimitsVersion: boolean,
): Reply {
  if (stream.isGone) throw heldByForks();
  const { contentType, anchor, skip = 0 } = command;
  const { wish } = stream;
  const isInherited = contentType === undefined && command.source !== undefined;
  const isSame =
    (isInherited || isSameType(contentType ?? contentTypeDefault, stream.contentType)) &&
    command.isClosed === stream.isClosed &&
    command.ttlSeconds === wish.ttlSeconds &&
    command.expiresMs === wish.expiresMs &&
    command.source === wish.source &&
    (anchor === undefined || anchor === wish.anchor) &&
    skip === (wish.skip ?? 0);
  if (isSame && isLimitsVersion && command.source === undefined) checkSameLimits(stream, command);
  if (isSame) return { code: 'EXISTED', stream };
  throw new Rejected(
    'STREAM_CONFLICT',
    'the stream already exists with a different content type, expiry, fork source or closed state',
    { stream },
  );
}

function isSameType(one: string, other: string): boolean {
  return one === other || mediaType(one) === mediaType(other);
}

export function checkType(given: string, actual: string, stream?: StreamRecord): void {
  if (isSameType(given, actual)) return;
  const message = `content type ${given} does not match the stream's ${actual}`;
  throw new Rejected('STREAM_CONFLICT', message, { stream });
}

interface Source {
  readonly path: string;
  readonly stream: StreamRecord;
  readonly cut: Point;
}

function sourceOf(store: KeyValues, command: CreateCommand, path: string): Source {
  const { contentType } = command;
  checkUnrouted(store, path);
  const stream = streamAt(store, path);
  if (stream === undefined)
    throw new Rejected('STREAM_NOT_FOUND', 'source stream not found; check its path');
  if (stream.isGone)
    throw new Rejected('STREAM_CONFLICT', 'the source stream was deleted and cannot be forked');
  if (contentType !== undefined && !isSameType(contentType, stream.contentType)) {
    throw new Rejected(
      'STREAM_CONFLICT',
      `content type ${contentType} does not match the source stream's ${stream.contentType}`,
    );
  }
  if (stream.depth >= forksNestedMax) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      `the fork exceeds the nesting limit of ${forksNestedMax}; copy the data to a new stream`,
    );
  }
  return { path, stream, cut: pointFor(rawOf(store), stream, command) };
}

function addData(
  step: Step,
  path: string,
  id: number,
  tail: Point,
  bytes: Buffer,
  stamp: Stamp | undefined,
): void {
  appendBytes(step.store, id, tail.position, bytes, stamp);
  noteAppend(step, path, id, tail);
}

export function checkEnd(stream: StreamRecord, ifMatch: string | undefined): void {
  if (ifMatch === undefined || ifMatch === offsetToken(stream, tailOf(stream))) return;
  throw new Rejected(
    'CONDITION_FAILED',
    'the stream does not end at the expected offset; read the new data and retry',
    { stream },
  );
}

function append(step: Step, command: AppendCommand, stream: StreamRecord): Reply {
  const { store, timeMs, bytes } = step;
  const { path, contentType = '', closes, producer, ifMatch, sequence, leaseMs, error } = command;
  // A trim does not affect readers at the tail, so a closed stream accepts it.
  if (stream.isClosed && (closes || bytes.length > 0 || leaseMs !== undefined)) {
    return appendToClosed(store, stream, command, bytes);
  }
  if (bytes.length > 0) checkType(contentType, stream.contentType, stream);
  checkEnd(stream, ifMatch);
  if (producer !== undefined && isRepeated(store, stream, producer, timeMs)) {
    return repeated(store, stream, producer);
  }
  if (sequence !== undefined && stream.sequence !== undefined && sequence <= stream.sequence) {
    const message = `sequence '${sequence}' must sort after '${stream.sequence}'; values are compared as strings, so pad numbers with zeros`;
    throw new Rejected('STREAM_CONFLICT', message, { stream });
  }
  checkFits(stream, bytes);
  const start = pointFor(rawOf(store), stream, command);
  const stamp = step.stamps && stampOf(step.stamps, step.place);
  const next = extended(stream, bytes, stamp);
  if (bytes.length > 0) {
    addData(step, path, stream.id, tailOf(stream), bytes, stamp);
    // The lost history may have had other data at the following positions.
    if (offsetIdAt(stream, Infinity) < step.restoredId)
      next.restores = [...(stream.restores ?? []), [stream.tail, step.id]];
    step.feeds?.add(path, next, bytes, stamp);
  }
  if (producer !== undefined) next.producers = recordRequest(store, stream, producer, timeMs);
  next.usedMs = timeMs;
  next.isClosed ||= closes;
  if (closes && producer !== undefined) next.closedBy = producer;
  if (sequence !== undefined) next.sequence = sequence;
  if (closes && error !== undefined) next.error = error;
  if (leaseMs !== undefined && leaseMs > 0 && !next.isClosed)
    Object.assign(next, leaseUntil(store, timeMs + leaseMs));
  else if (closes || leaseMs === 0) {
    delete next.leaseEndMs;
    delete next.outagesMs;
  }
  const isTrimmed = start.position > stream.start && !holdTrim(step, path, next, start);
  const trimmed = isTrimmed ? trimmedTo(step, path, next, start) : next;
  if (trimmed !== next) removeBeginning(step, trimmed);
  const limited = enforceLimits(step, path, trimmed, timeMs);
  writeActiveStream(store, path, limited);
  if (producer === undefined) return { code: 'DONE', stream: limited };
  return { code: bytes.length > 0 ? 'PRODUCED' : 'DONE', stream: limited, producer };
}

/** The request that closed the stream may be retried, because its response was lost. */
function appendToClosed(
  store: KeyValues,
  stream: StreamRecord,
  { closes, producer, leaseMs }: AppendCommand,
  bytes: Buffer,
): Reply {
  const { closedBy } = stream;
  const isRepetition =
    producer !== undefined &&
    producer.id === closedBy?.id &&
    producer.epoch === closedBy.epoch &&
    producer.sequence === closedBy.sequence;
  if (isRepetition) return repeated(store, stream, producer);
  if (closes && bytes.length === 0 && (producer ?? leaseMs) === undefined)
    return { code: 'DONE', stream };
  throw closedRejection(stream);
}

export function closedRejection(stream: StreamRecord): Rejected {
  const reason = stream.error === undefined ? '' : ` (${stream.error})`;
  return new Rejected(
    'STREAM_CLOSED',
    `the stream is closed${reason} and accepts no more appends`,
    {
      stream,
    },
  );
}

function repeated(store: KeyValues, stream: StreamRecord, { id, epoch }: ProducerRequest): Reply {
  return { code: 'DONE', stream, producer: { epoch, sequence: lastSequence(store, stream, id) } };
}
