/**
 * The places in a feed, and the positions that name them. A position has only digits and lowercase letters, so that it sorts
 * alike in every collation of a database. It ends with a checksum of the feed and the lineage, which does not affect the order.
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
}

export type Place = EarlierPlace | TimedPlace;

export const feedStart: EarlierPlace = { path: '', end: 0 };

/** After all earlier appends, and before the index. */
export const indexStart = ({ id, timeMs }: Feed): TimedPlace => ({
  command: id,
  number: 0,
  timeMs,
});

const pattern = /^(?:0((?:[1-9a-f][\da-f]){0,1024})0(\d{16})|1(\d{16})(\d{6})(\d{16}))[\da-f]{8}$/;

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

  format(place: Place): string {
    if ('path' in place) {
      const path = Buffer.from(place.path).toString('hex');
      return `0${path}0${padded(place.end)}${this.#checksum(this.#feed.id)}`;
    }
    const { timeMs } = place;
    if (timeMs !== this.#time.timeMs) this.#time = { timeMs, digits: padded(timeMs) };
    return `1${indexDigits(place)}${this.#time.digits}${this.#checksum(place.command)}`;
  }

  /** Undefined for a position of another feed, or of a command that this history lacks. */
  parse(position: string): Place | undefined {
    const [, path, end, command, number, timeMs] = pattern.exec(position) ?? [];
    const place: Place =
      path === undefined
        ? { command: Number(command), number: Number(number), timeMs: Number(timeMs) }
        : { path: Buffer.from(path, 'hex').toString(), end: Number(end) };
    const isKnown = 'path' in place || shiftOf(this.#lineages, place.command) !== undefined;
    return isKnown && this.format(place) === position ? place : undefined;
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
