/** The options and results of direct calls, and the checks of their arguments. */
import { types } from 'node:util';
import { checkAttached } from '../../client/arguments.js';
import { checkFinite, hasJsonKind, kindOf } from '../../common/json-kinds.js';
import { excessFactor, farExceeds } from '../../common/json-length.js';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { isPlainName, normalizedName } from '../../common/stream-names.js';
import { LogLogError } from '../../proto/errors.js';
import type { ConsumerInfo, ListedStream } from '../service/lookup-operations.js';
import {
  appendBytesMax,
  isLimit,
  lastMax,
  limitsMax,
  nameBytesMax,
  textBytesMax,
  ttlSecondsMax,
} from '../state/stream-limits.js';
import type { ProducerRequest, StreamError } from '../state/stream-record.js';
import { streamAppends } from '../../proto/buffer-owners.js';
import { offsetPattern } from '../state/stream-record.js';

/** Text or bytes as in a request body, or an object to encode as JSON. In JSON, an array is a batch of messages. */
export type StreamContent = string | Uint8Array | object;

export interface StreamLifetime {
  /** The stream expires when it has not been read or written for this many seconds. By default, it never expires. */
  readonly ttlSeconds?: number | undefined;
  /** The stream expires at this time, whether or not it is used. */
  readonly expiresAt?: Date | undefined;
}

/**
 * The size and age limits of a stream, beyond which its oldest appends are dropped. They cannot be changed, and
 * forks inherit them.
 */
export interface StreamLimits {
  /**
   * The stream keeps the newest appends that fit into this many bytes, and rejects a larger append. There is no limit
   * by default.
   */
  readonly maxBytes?: number | undefined;
  /** Appends are dropped at this age in seconds, or up to a sixteenth of it later. There is no limit by default. */
  readonly maxAgeSeconds?: number | undefined;
}

/** Options of `streams.create`. */
export interface StreamCreateOptions extends StreamLifetime, StreamLimits {
  /** The first append, committed together with the stream. It is not appended to a stream that already exists. */
  readonly content?: StreamContent | undefined;
  /**
   * The content type. `application/json` preserves message boundaries. The default is `application/json` if `content`
   * is an object, and `application/octet-stream` otherwise.
   */
  readonly contentType?: string | undefined;
  /**
   * Closes the stream with an error unless a pipe with `leaseMs` starts within this many milliseconds. By default,
   * there is no lease.
   */
  readonly leaseMs?: number | undefined;
}

/** Options of `streams.fork`. */
export interface StreamForkOptions extends StreamLifetime {
  /** The offset up to which the fork shares its source's data; the tail by default. */
  readonly at?: string | undefined;
}

/** Options of `streams.trim`, `streams.closeStream` and `streams.delete`. */
export interface StreamCondition {
  /** Rejects with CONDITION_FAILED unless the stream ends at this offset. */
  readonly expect?: string;
}

interface StreamWriteOptions extends StreamCondition {
  /** Closes the stream afterwards. */
  readonly close?: boolean | undefined;
}

/** Options of `streams.pipe`. */
export interface StreamPipeOptions extends StreamWriteOptions {
  /** Aborting it closes the source and rejects the pipe. Without `leaseMs`, the stream stays open. */
  readonly signal?: AbortSignal | undefined;
  /**
   * If the pipe fails, or its process stops for this many milliseconds, the stream is closed with an error that
   * readers see. By default, there is no lease.
   */
  readonly leaseMs?: number | undefined;
}

/** Options of `streams.append`. */
export interface StreamAppendOptions extends Omit<StreamWriteOptions, 'expect'> {
  /** Appends only if the stream ends at this offset. With null, creates the stream, and fails if it exists. */
  readonly expect?: string | null;
  /** Deduplicates retries. Sequences count from 0 in each epoch, and a higher epoch fences lower ones. */
  readonly producer?: ProducerRequest | undefined;
  /**
   * Appends only if this string sorts after the last sequence of the stream. It corresponds to the header
   * `Stream-Seq`.
   */
  readonly sequence?: string;
}

/** Options of `streams.read`. */
export interface StreamReadOptions {
  /** The offset to start at, `'start'` or `'end'`. The default is `'start'`, the oldest data in the stream. */
  readonly from?: string | undefined;
  /** Stops at this offset, also with `follow`. With `last`, the appends are counted back from it. */
  readonly to?: string | undefined;
  /** Reads only the newest appends, up to this number, from oldest to newest. It cannot be combined with `from`. */
  readonly last?: number | undefined;
  /**
   * Makes `last` count back from this offset, such as the `offset` of the first chunk of an earlier read. It cannot be
   * combined with `follow`.
   */
  readonly before?: string | undefined;
  /** Waits for new data until the stream is closed. By default, reading stops at the current tail. */
  readonly follow?: boolean | undefined;
  /** Yields one chunk for each append, exactly as it was written. By default, a chunk can contain several appends. */
  readonly perAppend?: boolean | undefined;
  /** Aborting it ends the loop: normally with `follow`, and otherwise with CANCELLED, or DEADLINE for a timeout. */
  readonly signal?: AbortSignal | undefined;
}

/** Options of `streams.list`. */
export interface StreamListOptions {
  /** Lists only the paths that begin with this text. */
  readonly prefix?: string | undefined;
  /** Starts after this path. */
  readonly after?: string | undefined;
  /** The maximum number of streams; unlimited by default. */
  readonly limit?: number | undefined;
}

/** A position in a stream. Unlike log offsets, stream offsets are opaque strings. */
export interface StreamPosition {
  /** The offset after the data. Pass it as `from` to resume reading, or as `expect` for a conditional append. */
  readonly nextOffset: string;
}

/** The result of `streams.create` and `streams.fork`. */
export interface StreamCreated extends StreamPosition {
  /** False if the stream already existed with the same settings. */
  readonly created: boolean;
}

/** The result of `streams.append`. */
export interface StreamAppended extends StreamPosition {
  /** True if the producer had already appended this sequence. */
  readonly duplicate: boolean;
}

/** The data of one or more appends. */
export interface StreamChunk<Message = unknown> extends StreamPosition {
  /** The offset at which the chunk starts. `read` sets it only with the option `last`. */
  readonly offset?: string;
  /** With `perAppend`, when the leader ordered the append. Undefined if a release before 0.14.0 has stored it. */
  readonly time?: Date | undefined;
  /**
   * The bytes of the chunk. In a text stream, they are whole UTF-8 characters. In a JSON stream, they are a JSON
   * array.
   */
  readonly data: Buffer;
  /** The messages of a JSON stream, parsed on first use. Empty for other streams. */
  readonly messages: Message[];
}

/** The result of `streams.state`. */
export interface StreamState<State = unknown> extends StreamPosition {
  /** The result of the stream's reducer. */
  readonly state: State;
  /** The version of the reducer that computed it. */
  readonly version: number;
}

/** The result of `streams.inspect`. */
export interface StreamInfo extends ListedStream, StreamLifetime, StreamLimits {
  /** The first offset that has not been trimmed. */
  readonly firstOffset: string;
  /** The size in bytes from `firstOffset` to the tail. */
  readonly bytes: number;
  /** Set if the stream was closed because its leased writer failed. */
  readonly error?: StreamError | undefined;
  /** The stream that this one was forked from. */
  readonly source?: string | undefined;
  /** The saved positions of the stream's consumers, with their lag. */
  readonly consumers: readonly ConsumerInfo[];
}

/** A durable position in one stream. It is deleted with the stream, and does not prevent trimming. */
export interface StreamConsumer {
  /** Returns the last saved offset, or undefined if there is none. `streams.read` accepts either as `from`. */
  position(): Promise<string | undefined>;
  /** Saves the position. Every call writes to the log. */
  save(offset: string): Promise<void>;
  /** Deletes the saved position. */
  remove(): Promise<void>;
}

const isCount = (value: unknown): boolean => optionTypes.offset.accepts(value);

const isName = (value: unknown): boolean =>
  typeof value === 'string' &&
  value !== '' &&
  value.isWellFormed() &&
  Buffer.byteLength(value) <= nameBytesMax;

const offsetOrBound = new RegExp(`^(-1|now|start|end|${offsetPattern})$`);

const offset = {
  what: 'a stream offset, such as a nextOffset',
  code: 'OFFSET_INVALID',
  accepts: (value: unknown) => typeof value === 'string' && offsetOrBound.test(value),
} as const;

const leaseMsMin = 100;
const leaseMsMax = 24 * 60 * 60 * 1000;

export const leaseType = {
  what: `an integer from ${leaseMsMin} to ${leaseMsMax}`,
  accepts: (value: unknown): boolean =>
    isCount(value) && Number(value) >= leaseMsMin && Number(value) <= leaseMsMax,
};

const lifetimeTypes: OptionTypes<StreamLifetime> = {
  ttlSeconds: {
    what: `an integer from 0 to ${ttlSecondsMax}`,
    accepts: (value) => isCount(value) && Number(value) <= ttlSecondsMax,
  },
  expiresAt: {
    what: 'a valid Date',
    accepts: (value) => types.isDate(value) && value.getTime() >= 0,
  },
};

const limitType = (name: keyof StreamLimits) => ({
  what: `an integer from 1 to ${limitsMax[name]}`,
  accepts: (value: unknown): boolean => isLimit(name, value),
});

export const createTypes: OptionTypes<StreamCreateOptions> = {
  content: {
    what: 'a string, a Uint8Array or an object',
    accepts: (value) => typeof value === 'string' || optionTypes.object.accepts(value),
  },
  // It becomes a response header.
  contentType: {
    what: 'a media type, such as text/plain',
    accepts: (value) =>
      typeof value === 'string' && value.length <= textBytesMax && /^[\w.+-]+\/[ -~]+$/.test(value),
  },
  leaseMs: leaseType,
  maxBytes: limitType('maxBytes'),
  maxAgeSeconds: limitType('maxAgeSeconds'),
  ...lifetimeTypes,
};

export const forkTypes: OptionTypes<StreamForkOptions> = { at: offset, ...lifetimeTypes };

/** A stream never ends at `'start'` or `'end'`, so a writer that retries after CONDITION_FAILED would do so forever. */
const expectedOffset = {
  ...offset,
  insteadOfUndefined: 'the nextOffset of the stream',
  accepts: (value: unknown) => value !== 'start' && value !== 'end' && offset.accepts(value),
} as const;

export const conditionTypes: OptionTypes<StreamCondition> = { expect: expectedOffset };

const writeTypes: OptionTypes<StreamWriteOptions> = {
  ...conditionTypes,
  close: optionTypes.flag,
};

export const pipeTypes: OptionTypes<StreamPipeOptions> = {
  ...writeTypes,
  signal: optionTypes.signal,
  leaseMs: leaseType,
};

export const appendTypes: OptionTypes<StreamAppendOptions> = {
  ...writeTypes,
  expect: {
    ...offset,
    what: `${offset.what}, or null for a new stream`,
    insteadOfUndefined: 'null if the stream must be new, as in info?.nextOffset ?? null',
    accepts: (value) => value === null || expectedOffset.accepts(value),
  },
  sequence: {
    what: `text of at most ${textBytesMax} bytes, such as a number padded with zeros`,
    insteadOfUndefined: 'text that sorts after the last sequence',
    accepts: (value) =>
      typeof value === 'string' && value.isWellFormed() && Buffer.byteLength(value) <= textBytesMax,
  },
  producer: {
    what: `{ id, epoch, sequence } with an id of 1 to ${nameBytesMax} bytes and non-negative integers`,
    accepts(value) {
      const { id, epoch, sequence } = Object(value) as Record<string, unknown>;
      return isName(id) && isCount(epoch) && isCount(sequence);
    },
  },
};

export const readTypes: OptionTypes<StreamReadOptions> = {
  from: offset,
  to: offset,
  last: {
    what: `an integer from 0 to ${lastMax}`,
    accepts: (value) => isCount(value) && Number(value) <= lastMax,
  },
  before: offset,
  follow: optionTypes.flag,
  perAppend: optionTypes.flag,
  signal: optionTypes.signal,
};

export function checkReadOptions(options: StreamReadOptions): void {
  checkOptions('read', options, readTypes);
  const { from, to, last, before, follow } = options;
  if (to !== undefined && before !== undefined)
    throw invalid('options to and before of read both say where to stop; pass only one');
  if (last !== undefined && from !== undefined)
    throw invalid('options last and from of read both say where to start; pass only one');
  if (before !== undefined && last === undefined)
    throw invalid('option before of read requires last, the number of appends to read');
  if (before !== undefined && follow === true)
    throw invalid('option before of read ends the read at an offset; omit it or follow');
}

/** The longest path, with every byte escaped. */
const spellingLengthMax = 3 * textBytesMax;

const listedPath = {
  what: `text of at most ${spellingLengthMax} characters`,
  accepts: (value: unknown) => typeof value === 'string' && value.length <= spellingLengthMax,
};

export const listTypes: OptionTypes<StreamListOptions> = {
  prefix: listedPath,
  after: listedPath,
  limit: optionTypes.limit,
};

/** Escapes what a URL would. Rejects paths that HTTP clients could not address. */
export function checkedPath(path: string): string {
  if (typeof path !== 'string' || path === '' || /(^|\/)(\.|%2e){1,2}(\/|$)/i.test(path)) {
    throw invalid(
      `a stream path must be a non-empty string without . or .. segments, got ${shown(path)}`,
    );
  }
  // Escaping is slow, and never shortens a path.
  const escaped =
    path.length > textBytesMax || isPlainName(path)
      ? path
      : path.replace(/[^!-~]+|["#<>?\\\x60{}]/g, normalizedName);
  if (escaped.length <= textBytesMax) return escaped;
  throw invalid(`the stream path exceeds the limit of ${textBytesMax} bytes`);
}

/** A consumer group or feed with a pattern as its prefix would wait forever. */
export function checkNotPattern(prefix: string): void {
  if (/(^|[/.])[*>#]+$/.test(prefix))
    throw invalid(`a prefix is not a pattern, got ${shown(prefix)}; use one such as 'orders/'`);
}

/** The protocol's spelling of an offset. */
export function protocolOffset(value: string): string {
  return value === 'start' ? '-1' : value === 'end' ? 'now' : value;
}

export function checkedOffset(value: string): string {
  if (offset.accepts(value)) return protocolOffset(value);
  throw new LogLogError(offset.code, `expected ${offset.what}, got ${shown(value)}`);
}

export function checkConsumerName(name: string): void {
  if (!isName(name))
    throw invalid(`a consumer name must be text of 1 to ${nameBytesMax} bytes, got ${shown(name)}`);
}

export function isRaw(content: StreamContent): content is string | Uint8Array {
  return typeof content === 'string' || types.isUint8Array(content);
}

/** A copy, so the caller may reuse its buffer. */
export function bodyOf(content: StreamContent): Buffer {
  if (typeof content === 'string') checkWellFormed(content);
  else if (types.isUint8Array(content)) checkAttached(content);
  const body = isRaw(content) ? content : jsonOf(content);
  if (3 * body.length <= appendBytesMax) return streamAppends.copy(body);
  const bytes = Buffer.byteLength(body);
  if (bytes <= appendBytesMax) return streamAppends.copy(body);
  throw tooLarge(`${bytes} bytes`);
}

function tooLarge(size: string): LogLogError {
  const message = `the append has ${size}, and the limit is ${appendBytesMax}; split it`;
  return new LogLogError('ENTRY_TOO_LARGE', message, { limit: appendBytesMax });
}

/** UTF-8 would replace half of a surrogate pair with U+FFFD. */
export function checkWellFormed(text: string): void {
  if (text.isWellFormed()) return;
  throw invalid(
    'stream data contains half of a surrogate pair; split text between characters, or use pipe, which joins the halves',
  );
}

/** A replacer, so `value` is the result of `toJSON`. */
function checkedValue(key: string, value: unknown): unknown {
  if (hasJsonKind(value)) return value;
  throw new TypeError(
    `property ${shown(key)} has the type ${kindOf(value)}; await it, or convert it to a JSON value`,
  );
}

function jsonOf(content: object): string {
  const kind = kindOf(content);
  if (kind !== 'Object' && kind !== 'Array') {
    throw invalid(`stream data must be a string, a Uint8Array, an object or an array, got ${kind}`);
  }
  const text = stringified(content);
  checkFinite('content', content, text);
  const missing = Array.isArray(content) ? content.findIndex((each) => each === undefined) : -1;
  if (missing >= 0)
    throw invalid(
      `content[${missing}] is undefined, which JSON would store as the message null; remove it from the batch`,
    );
  return text;
}

function stringified(content: object): string {
  try {
    if (!farExceeds(content, appendBytesMax)) {
      const text: string | undefined = JSON.stringify(content, checkedValue);
      if (text === undefined) throw new TypeError('toJSON returned undefined');
      return text;
    }
  } catch (error) {
    throw invalid(`stream data cannot be encoded as JSON: ${String(error)}`);
  }
  throw tooLarge(`over ${excessFactor * appendBytesMax} bytes`);
}

export function invalid(message: string): LogLogError {
  return new LogLogError('INVALID_ARGUMENT', message);
}
