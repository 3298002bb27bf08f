/**
 * The places in a feed, and the positions that name them. A position has only digits and lowercase letters, so that it sorts
 * alike in every collation of a database. The place is followed by a checksum of the feed and the lineage, `s` with the check of
 * the append if it has one (stamps.ts), and `t` with 16 digits while it has a horizon (feed-gaps.ts). None of these affects the
 * order of different places.
 *
 * | place                                     | position before the checksum                             |
 * | ----------------------------------------- | -------------------------------------------------------- |
 * | among the appends from before the feed    | `0`, the path in hexadecimal, `0`, 16 digits of position |
 * | in the index                              | `1`, 16 digits of command id, 6 of number, 16 of time    |
 */
import { crc32 } from 'node:zlib';
import type { Feed } from './feeds.js';
import type { Lineages } from './lineages.js';
import { shiftOf } from './lineages.js';
import { checkDigits, checkPattern, parseCheck } from './stamps.js';
import { padded } from './stream-record.js';

/** After the data of the stream at `path` up to `end`, and after all streams with lower paths. */
export interface EarlierPlace {
  readonly path: string;
  readonly end: number;
}

/** After this append of a command, or before its first if `number` is 0. */
export interface IndexPlace {
  readonly command: number;
  readonly number: number;
}

/** A data directory that is reverted to a copy reuses the ids of commands, but not their times. */
export interface TimedPlace extends IndexPlace {
  readonly timeMs: number;
  /** Set if the place is after a stamped append. */
  readonly check?: number | undefined;
}

export type Place = EarlierPlace | TimedPlace;

/** The numbers of trims follow the log's time, so a history that was reverted to a copy does not repeat them. */
export const trimsPerMs = 1000;

export const feedStart: EarlierPlace = { path: '', end: 0 };

/** After all appends that the index lacks. */
export function indexStart({ id, timeMs, firstMs }: Feed): TimedPlace {
  return { command: firstMs === undefined ? id : 0, number: 0, timeMs: firstMs ?? timeMs };
}

const pattern = new RegExp(
  String.raw`^(?:0((?:[1-9a-f][\da-f]){0,1024})0(\d{16})[\da-f]{8}|1(\d{16})(\d{6})(\d{16})[\da-f]{8}(?:s(${checkPattern}))?)(?:t(\d{16}))?$`,
);

/** What a position says, whichever feed has issued it. */
export function readPosition(position: string): { place: Place; horizon: number } {
  const [, path, end, command, number, timeMs, check, horizon = 0] = pattern.exec(position) ?? [];
  const place: Place =
    path === undefined
      ? {
          command: Number(command),
          number: Number(number),
          timeMs: Number(timeMs),
          check: parseCheck(check),
        }
      : { path: Buffer.from(path, 'hex').toString(), end: Number(end) };
  return { place, horizon: Number(horizon) };
}

/** The position of the same place, with another horizon. A horizon of 0 is none. */
export function withHorizon(position: string, horizon: number): string {
  return position.replace(/t\d+$/, '') + suffixOf(readPosition(position).place, horizon);
}

/** No trim up to the horizon can have removed a later append. */
function suffixOf(place: Place, horizon: number): string {
  const isNeeded = horizon > 0 && ('path' in place || place.timeMs * trimsPerMs <= horizon);
  return isNeeded ? `t${padded(horizon)}` : '';
}

/** They sort like the places. */
export function indexDigits({ command, number }: IndexPlace): string {
  return padded(command) + String(number).padStart(6, '0');
}

export function isPosition(text: unknown): boolean {
  return typeof text === 'string' && pattern.test(text);
}

export function isAfter(one: EarlierPlace | IndexPlace, other: EarlierPlace | IndexPlace): boolean {
  if ('path' in one)
    return (
      'path' in other && (one.path === other.path ? one.end > other.end : one.path > other.path)
    );
  if ('path' in other) return true;
  return one.command === other.command ? one.number > other.number : one.command > other.command;
}

/** The positions of one feed in one history. */
export class FeedPositions {
  readonly #feed: Feed;
  readonly #lineages: Lineages;
  readonly #checksums = new Map<number | undefined, string>();
  /** The last time that was formatted. Consecutive entries mostly share it. */
  #time = { timeMs: 0, digits: padded(0) };

  constructor(feed: Feed, lineages: Lineages) {
    this.#feed = feed;
    this.#lineages = lineages;
  }

  format(place: Place, horizon = 0): string {
    return horizon === 0
      ? this.#formatPlace(place)
      : this.#formatPlace(place) + suffixOf(place, horizon);
  }

  /** False for a position of another feed, or of a command that this history lacks. */
  hasIssued(position: string): boolean {
    const { place } = readPosition(position);
    const isKnown = 'path' in place || shiftOf(this.#lineages, place.command) !== undefined;
    return isKnown && position.startsWith(this.#formatPlace(place));
  }

  #formatPlace(place: Place): string {
    if ('path' in place) {
      const path = Buffer.from(place.path).toString('hex');
      return `0${path}0${padded(place.end)}${this.#checksum(this.#feed.id)}`;
    }
    const { timeMs, check } = place;
    if (timeMs !== this.#time.timeMs) this.#time = { timeMs, digits: padded(timeMs) };
    const text = `1${indexDigits(place)}${this.#time.digits}${this.#checksum(place.command)}`;
    return check === undefined ? text : `${text}s${checkDigits(check)}`;
  }

  #checksum(command: number): string {
    const shift = shiftOf(this.#lineages, command);
    let checksum = this.#checksums.get(shift);
    if (checksum === undefined) {
      const { prefix, id, timeMs } = this.#feed;
      checksum = crc32(`${shift} ${id} ${timeMs} ${prefix}`).toString(16).padStart(8, '0');
      this.#checksums.set(shift, checksum);
    }
    return checksum;
  }
}
