/** The recent recoverable broadcasts of all instances, and the offsets by which clients resume among them. */
import { checkPattern } from '../state/stamps.js';
import type { Audience, Envelope } from './messages.js';
import type { Position } from './reader.js';

const bytesMax = 32 * 2 ** 20;
const entriesMax = 100_000;

/** The part of the entries that is dropped at once, because that moves all others. */
const droppedFraction = 1 / 16;

/**
 * An instance delivers its own broadcasts before they are stored, so a position alone cannot say what a client has
 * received. It has everything up to `position`, and the messages of `instance` up to `seq`.
 */
export interface ClientOffset {
  readonly position: Position;
  readonly instance: string;
  readonly seq: number;
  /** The client was still connected at this time. */
  readonly timeMs: number;
}

export function formatOffset({ position, instance, seq, timeMs }: ClientOffset): string {
  return `${position}:${instance}:${seq}:${timeMs}`;
}

const offsetPattern = new RegExp(
  String.raw`^(\d{16}_\d{16}(?:_${checkPattern})?\.(?:\d{5}|~)):([\da-f]{16}):(\d{1,15}):(\d{1,15})$`,
);

/** The text comes from a client. */
export function parseOffset(text: string): ClientOffset | undefined {
  const match = offsetPattern.exec(text);
  if (match === null) return undefined;
  const [, position = '', instance = '', seq, timeMs] = match;
  return { position, instance, seq: Number(seq), timeMs: Number(timeMs) };
}

export interface HistoryEntry extends Audience, Envelope {
  /** In Latin-1, because a short string costs far less than a Buffer with its own allocation. */
  readonly frame: string;
  /** Undefined for a broadcast of this instance that has not been read back yet. */
  readonly position: Position | undefined;
}

export class History {
  #stored: HistoryEntry[] = [];
  #bytes = 0;
  /** In the order of `seq`. The first `#confirmedCount` are obsolete, and are removed together. */
  #unconfirmed: HistoryEntry[] = [];
  #confirmedCount = 0;
  #unconfirmedBytes = 0;
  /** The `seq` of the last unconfirmed broadcast that exceeded the limits, until it is read back. */
  #omittedSeq: number | undefined;
  /** Every broadcast after this position is known. Undefined from a gap until the next message. */
  #floor: Position | undefined;

  /** Called for every message that is read. */
  advance(position: Position): void {
    this.#floor ??= position;
  }

  /** Called when a message of this instance is read. */
  confirm(seq: number): void {
    if (seq >= (this.#omittedSeq ?? Infinity)) this.#omittedSeq = undefined;
    for (;;) {
      const entry = this.#unconfirmed[this.#confirmedCount];
      if (entry === undefined || entry.seq > seq) break;
      this.#confirmedCount += 1;
      this.#unconfirmedBytes -= entry.frame.length;
    }
    if (this.#confirmedCount <= this.#unconfirmed.length * droppedFraction) return;
    this.#unconfirmed = this.#unconfirmed.slice(this.#confirmedCount);
    this.#confirmedCount = 0;
  }

  add(broadcast: Audience & Envelope, frame: Buffer, position?: Position): void {
    const { nsp, rooms, except, from, seq } = broadcast;
    const entry = { nsp, rooms, except, from, seq, frame: frame.toString('latin1'), position };
    if (position === undefined) return this.#addUnconfirmed(entry);
    this.#stored.push(entry);
    this.#bytes += frame.length;
    while (this.#bytes > bytesMax || this.#stored.length > entriesMax) {
      const dropped = this.#stored.splice(0, Math.ceil(this.#stored.length * droppedFraction));
      for (const each of dropped) this.#bytes -= each.frame.length;
      this.#floor = dropped.at(-1)?.position;
    }
  }

  /** After a gap, no earlier offset can be resumed. */
  clear(): void {
    this.#stored = [];
    this.#bytes = 0;
    this.#floor = undefined;
  }

  covers({ position }: ClientOffset): boolean {
    return this.#floor !== undefined && position >= this.#floor && this.#omittedSeq === undefined;
  }

  /** The broadcasts that a client at a covered offset lacks, in order. */
  missedSince(offset: ClientOffset, nsp: string, rooms: ReadonlySet<string>): HistoryEntry[] {
    const start = this.#stored.findLastIndex(({ position = '' }) => position <= offset.position);
    const isJoined = (room: string): boolean => rooms.has(room);
    const unconfirmed = this.#unconfirmed.slice(this.#confirmedCount);
    return [...this.#stored.slice(start + 1), ...unconfirmed].filter(
      (entry) =>
        entry.nsp === nsp &&
        (entry.from !== offset.instance || entry.seq > offset.seq) &&
        (entry.rooms.length === 0 || entry.rooms.some(isJoined)) &&
        !entry.except.some(isJoined),
    );
  }

  #addUnconfirmed(entry: HistoryEntry): void {
    const count = this.#unconfirmed.length - this.#confirmedCount;
    if (this.#unconfirmedBytes > bytesMax || count >= entriesMax) {
      this.#omittedSeq = entry.seq;
      return;
    }
    this.#unconfirmed.push(entry);
    this.#unconfirmedBytes += entry.frame.length;
  }
}
