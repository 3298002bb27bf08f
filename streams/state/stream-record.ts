/**
 * What the nodes know of a stream besides its bytes, and where everything is in the store:
 *
 * | key                        | value                                                     |
 * | -------------------------- | --------------------------------------------------------- |
 * | `stream/PATH`              | a `StreamRecord`                                          |
 * | `data/ID/@POSITION`        | bytes from this position on (chunks.ts, extents.ts)       |
 * | `data/ID/=PRODUCER`        | what a producer has appended last (stream-producers.ts)   |
 * | `data/ID/#CONSUMER`        | the position of a named consumer (consumers.ts)           |
 * | `data/ID/!`                | the reducer's state at the last trim (checkpoints.ts)     |
 * | `data/ID/>FORK`            | the range that a fork reads (shared-ranges.ts)            |
 * | `data/ID/~`, `held/`       | trims that wait for consumers of feeds (held-trims.ts)    |
 * | `due/MILLISECONDS/ID`      | path of a stream that may expire or age at this time      |
 * | `old/ID`                   | position before which the data can go; null: all          |
 * | `pack/OFFSET`              | number of extents that refer to the pack at this offset   |
 * | `reducers`                 | the prefixes that have a reducer                          |
 * | `routes`                   | the sharded prefixes and their logs (routes.ts)           |
 * | `groups`, `groups-deleted` | consumer groups (groups.ts)                               |
 * | `feeds`                    | feeds (feeds.ts)                                          |
 * | `lineages`                 | the restores, and the ids after each (lineages.ts)        |
 * | `outages`                  | the time without a leader (outages.ts)                    |
 * | `tiering`                  | true once tiering is enabled                              |
 */
import { DecodedJson } from '../../machine/store/decoded-values.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { Point } from './stamps.js';
import { checkPattern, writeCheckDigits } from './stamps.js';

export interface ProducerRequest {
  readonly id: string;
  readonly epoch: number;
  readonly sequence: number;
}

/** Machine version 4: the oldest appends are dropped beyond these (retention.ts). */
export interface Limits {
  readonly maxBytes?: number | undefined;
  readonly maxAgeSeconds?: number | undefined;
}

/** The end of an append, its log time, and from machine version 8 on its check. */
export type Mark = readonly [end: number, timeMs: number, check?: number];

/** The settings with which a stream was created. Creating it again with the same settings succeeds. */
export interface CreateRequest extends Limits {
  readonly ttlSeconds?: number | undefined;
  readonly expiresMs?: number | undefined;
  /** For a fork, the path of its source. */
  readonly source?: string | undefined;
  /** The offset in the source up to which the fork shares its data; the tail if absent. */
  readonly anchor?: string | undefined;
  /** The number of bytes, or of JSON messages, that the fork also shares after the anchor. */
  readonly skip?: number | undefined;
}

/** Why a stream was closed before it was complete. It is a code, because a message could disclose details to readers. */
export type StreamError = 'writer-failed' | 'lease-expired';

export interface ForkSource {
  readonly path: string;
  readonly cut: number;
  /** The check at the cut. */
  readonly check?: number | undefined;
}

export interface StreamRecord extends Limits {
  /** The id of the command that created the stream (lineages.ts), so a reused path gets a new one. */
  readonly id: number;
  readonly contentType: string;
  readonly wish: CreateRequest;
  /** The expiry settings come from the create request, or from the source of a fork. */
  readonly ttlSeconds?: number | undefined;
  readonly expiresMs?: number | undefined;
  /** When it was last read or written: its time to live counts from there. */
  readonly usedMs: number;
  /** The first position that can still be read. */
  readonly start: number;
  /** Where the next append goes. */
  readonly tail: number;
  /** Before `cut`, the bytes are those of the source. */
  readonly source?: ForkSource | undefined;
  /** How many sources are above it. */
  readonly depth: number;
  /** How many streams have this one as their source. */
  readonly forks: number;
  /** Deleted, but its forks still need the bytes. */
  readonly isGone: boolean;
  readonly isClosed: boolean;
  readonly closedBy?: ProducerRequest | undefined;
  /** Set while a writer holds a lease. Afterwards, the next reader closes the stream. */
  readonly leaseEndMs?: number | undefined;
  /** Machine version 4: what the lease has recorded; see outages.ts. */
  readonly outagesMs?: number | undefined;
  readonly error?: StreamError | undefined;
  /** The last `Stream-Seq`. */
  readonly sequence?: string | undefined;
  readonly producers: number;
  /** With tiering: the stream's own data before this position is in extents. */
  readonly packed?: number;
  /** The last value of `packed` that was the tail at the time, and so is known to end an append. */
  readonly packedTail?: number | undefined;
  /** Set if the stream has limits. In ascending order; the last is at the tail, unless the stream is empty. */
  readonly marks?: readonly Mark[];
  /** Machine version 4: the time in its key under `due/`, if it has one. */
  readonly dueMs?: number;
  /** Machine version 6: where the stream has continued after each restore, in order. */
  readonly restores?: readonly Continuation[];
  /**
   * Machine version 8: the checks at `tail`, `start` and `packedTail` (stamps.ts), whose data may be tiered or removed. The
   * check at position 0 is that of the stream's creation.
   */
  readonly tailCheck?: number;
  readonly startCheck?: number;
  readonly packedCheck?: number;
  /** The end of the data from before version 8, if the stream has later data too. */
  readonly stampedAfter?: number;
  /** The number of the stream's last trim under a feed (feed-gaps.ts). */
  readonly trim?: number;
}

/** The tail before a stream's first append in a new lineage, and the id that the offsets after it have. */
export type Continuation = readonly [cut: number, id: number];

/** What the offsets of a stream's own data depend on. */
export type OffsetIds = Pick<StreamRecord, 'id' | 'restores'>;

const digits = 16;
export const padded = (number: number) => String(number).padStart(digits, '0');

export const streamKey = (path: string) => `stream/${path}`;
export const dataPrefix = (id: number) => `data/${padded(id)}/`;

export function streamAt(store: Pick<KeyValues, 'get'>, path: string): StreamRecord | undefined {
  return store.get<StreamRecord>(streamKey(path));
}

let lastActive = { path: '', key: streamKey('') };

/** An append reads its record and then writes it. A new string would be joined and hashed again for each lookup. */
function activeKey(path: string): string {
  if (path !== lastActive.path) lastActive = { path, key: streamKey(path.toWellFormed()) };
  return lastActive.key;
}

/** Like `streamAt`, but the record stays decoded in the store, which suits streams that are being written. */
export function activeStreamAt(store: KeyValues, path: string): StreamRecord | undefined {
  return rawOf(store).shared<StreamRecord>(activeKey(path))?.value;
}

/** The usual size of a decoded record, without its strings. */
const recordBytes = 256;
const markBytes = 32;

/** `stream` must have no undefined field that a later write sets: replicas that parse it again would order it differently. */
export function writeActiveStream(store: KeyValues, path: string, stream: StreamRecord): void {
  const { contentType, sequence = '', marks } = stream;
  const length =
    recordBytes + contentType.length + sequence.length + markBytes * (marks?.length ?? 0);
  rawOf(store).adopt(activeKey(path), new DecodedJson(stream, length));
}

/** A read renews the TTL only after this fraction of it has passed, because each renewal is an entry in the log. */
export const renewalFraction = 1 / 8;

/** When the stream expires unless it is used again. It includes slack for a read that did not renew the TTL. */
export function deadlineMs({ ttlSeconds, expiresMs, usedMs }: StreamRecord): number {
  if (expiresMs !== undefined) return expiresMs;
  return ttlSeconds === undefined ? Infinity : usedMs + ttlSeconds * 1000 * (1 + renewalFraction);
}

export function hasLimits({ maxBytes, maxAgeSeconds }: Limits): boolean {
  return maxBytes !== undefined || maxAgeSeconds !== undefined;
}

/** When the age limit drops the next appends. */
export function ageDeadlineMs({ marks, maxAgeSeconds = Infinity }: StreamRecord): number {
  return (marks?.[0]?.[1] ?? Infinity) + maxAgeSeconds * 1000;
}

/** The id in the offset at a position. Together with the position, it identifies all data before it, across restores. */
export function offsetIdAt({ id, restores }: OffsetIds, position: number): number {
  return restores?.findLast(([cut]) => cut < position)?.[1] ?? id;
}

/** Matches an offset, with groups for its id, position and check. */
export const offsetPattern = `(\\d{16})_(\\d{16})(?:_(${checkPattern}))?`;

/** Tokens are written here, between its underscores. Joining strings would allocate a dozen for each append. */
const tokenText = Buffer.alloc(3 * digits, '_');
const zero = '0'.charCodeAt(0);

/** A token for clients. Tokens sort like positions, and belong to one stream in one history. */
export function offsetToken(stream: OffsetIds, { position, check }: Point): string {
  writePadded(0, offsetIdAt(stream, position));
  writePadded(digits + 1, position);
  const placeEnd = 2 * digits + 1;
  const end = check === undefined ? placeEnd : writeCheckDigits(tokenText, placeEnd + 1, check);
  return tokenText.toString('latin1', 0, end);
}

/** Writes `padded(number)` into `tokenText`, in two halves that are small integers. */
function writePadded(at: number, number: number): void {
  const rest = number < 1e8 ? number : number % 1e8;
  let high = ((number - rest) / 1e8) | 0;
  let low = rest | 0;
  for (let index = at + 7; index >= at; index -= 1) {
    tokenText[index] = zero + (high % 10);
    tokenText[index + 8] = zero + (low % 10);
    high = (high / 10) | 0;
    low = (low / 10) | 0;
  }
}

export function startOf({ start, startCheck }: StreamRecord): Point {
  return { position: start, check: startCheck };
}

export function tailOf({ tail, tailCheck }: Pick<StreamRecord, 'tail' | 'tailCheck'>): Point {
  return { position: tail, check: tailCheck };
}

/** The offsets up to this position have no check. It is -1 if all have one. */
export function unstampedEnd({ tail, tailCheck, stampedAfter }: StreamRecord): number {
  return tailCheck === undefined ? tail : (stampedAfter ?? -1);
}

/** True if the token has one of this stream's own ids, not that of a source or of an earlier stream at the same path. */
export function isOffsetOf({ id, restores }: StreamRecord, token: string): boolean {
  return (
    token.startsWith(padded(id)) ||
    restores?.some(([, later]) => token.startsWith(padded(later))) === true
  );
}

/** Returns `application/json` for `Application/JSON; charset=utf-8`. */
export function mediaType(contentType: string): string {
  const end = contentType.indexOf(';');
  return (end < 0 ? contentType : contentType.slice(0, end)).trim().toLowerCase();
}

export function isJson(contentType: string): boolean {
  return mediaType(contentType) === 'application/json';
}
