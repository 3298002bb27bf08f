/**
 * Sorts the appends from before a feed into the order of the log, and submits them to its index (state/feed-backfill.ts).
 *
 * Each pass over the streams collects the next appends, up to a limit, so memory depends only on the number of streams. A
 * backfill runs while a reader has asked for it. Any gateway can continue one that another has begun.
 */
import { chunksBetween } from '../state/chunks.js';
import type { NewEntry } from '../state/feed-entries.js';
import { encodeEntries } from '../state/feed-entries.js';
import type { Feed } from '../state/feeds.js';
import { feedsIn } from '../state/feeds.js';
import { covers, spellingStarts } from '../state/groups.js';
import { accepted } from '../state/rejected.js';
import { stampIn } from '../state/stamps.js';
import type { StreamRecord } from '../state/stream-record.js';
import { isJson, offsetIdAt, streamAt, streamKey, unstampedEnd } from '../state/stream-record.js';
import type { Gateway } from './gateway.js';
import { shuttingDown } from './watchers.js';

/** A pass that has collected this many appends drops the later half. */
const collectedMax = 2 ** 16;

/** With the longest paths and copies of data, a command adds about 1.5 MiB to the store. */
const entriesPerCommand = 512;

/** The streams or chunks that are read in one turn of the event loop. */
const readsPerTurn = 256;

interface Source {
  readonly path: string;
  readonly id: number;
  /** The appends before this position are indexed. */
  position: number;
  /** No append after the position has a lower place. It is Infinity if none is from before the feed. */
  place: number;
}

const running = new WeakMap<Gateway, Map<number, Promise<void>>>();

/** Concurrent callers share one attempt. It also resolves if it has to start over, so the caller must check the feed again. */
export function backfill(gateway: Gateway, feed: Feed): Promise<void> {
  const attempts = running.get(gateway) ?? new Map<number, Promise<void>>();
  running.set(gateway, attempts);
  const attempt =
    attempts.get(feed.id) ??
    new Backfill(gateway, feed).run().finally(() => void attempts.delete(feed.id));
  attempts.set(feed.id, attempt);
  return attempt;
}

class Backfill {
  readonly #gateway: Gateway;
  readonly #feed: Feed;
  /** By the id of the stream. */
  readonly #sources = new Map<number, Source>();
  #hasUnstamped = false;
  /** The current pass collects all appends with places from `#floor` up to `#ceiling`. */
  #collected: NewEntry[] = [];
  #floor: number;
  #ceiling = 0;
  #reads = 0;

  constructor(gateway: Gateway, feed: Feed) {
    this.#gateway = gateway;
    this.#feed = feed;
    this.#floor = feed.indexedTo ?? feed.id;
  }

  async run(): Promise<void> {
    await this.#findSources();
    while (this.#floor < this.#feed.id) {
      [this.#collected, this.#ceiling] = [[], this.#feed.id];
      for (const source of this.#sources.values())
        if (source.place < this.#ceiling) await this.#collect(source);
      this.#collected.sort(byPlace);
      if (!(await this.#submit())) return;
      for (const { stream, end } of this.#collected) {
        const source = this.#sources.get(stream);
        if (source !== undefined) source.position = end;
      }
      this.#floor = this.#ceiling;
    }
  }

  async #findSources(): Promise<void> {
    const feed = this.#feed;
    for (const prefix of spellingStarts(feed.prefix).map(streamKey)) {
      for (const [key, stream] of this.#gateway.store.entries<StreamRecord>({ prefix })) {
        const [path, { id }] = [key.slice(streamKey('').length), stream];
        const position = Math.max(firstOwn(stream), unstampedEnd(stream));
        if (id < feed.id && !stream.isGone && covers(feed, path)) {
          this.#hasUnstamped ||= position > firstOwn(stream);
          if (position < stream.tail) this.#sources.set(id, { path, id, position, place: id });
        }
        await this.#pauseIfDue();
      }
    }
  }

  async #collect(source: Source): Promise<void> {
    const { store, parts } = this.#gateway;
    const { path, id } = source;
    source.place = Infinity;
    // An append can span chunks, so the next one may begin before the next chunk.
    for (let [from, next] = [source.position, source.position]; ;) {
      await this.#pauseIfDue();
      const isDone = await parts.cold.read((tiered) => {
        const stream = streamAt(store, path);
        if (stream?.id !== id || stream.isGone) return true;
        const hasMessages = isJson(stream.contentType);
        const [chunk] = chunksBetween(tiered, id, Math.max(next, stream.start), stream.tail);
        for (const [index, end] of chunk?.ends.entries() ?? []) {
          const stamp = chunk && stampIn(chunk.stamps, index);
          if (stamp === undefined || end <= Math.max(from, stream.start)) continue;
          const { place: command, timeMs, check } = stamp;
          source.place = Math.min(source.place, command);
          if (command >= this.#ceiling) return true;
          const length = end - Math.max(from, stream.start);
          const offsetId = offsetIdAt(stream, end);
          this.#add({
            command,
            timeMs,
            stream: id,
            offsetId,
            end,
            length,
            number: 1,
            isJson: hasMessages,
            check,
            path,
            data: undefined,
          });
          from = end;
        }
        next = chunk?.end ?? Infinity;
        return next >= stream.tail;
      });
      if (isDone) return;
    }
  }

  #add(entry: NewEntry): void {
    if (this.#collected.push(entry) < collectedMax) return;
    const [dropped] = this.#collected.sort(byPlace).splice(collectedMax / 2);
    this.#ceiling = dropped?.command ?? this.#ceiling;
  }

  /** False if the index is complete or removed, or has lost entries to a restore. */
  async #submit(): Promise<boolean> {
    const { id } = this.#feed;
    for (let first = 0; ;) {
      const from = feedsIn(this.#gateway.store).find((each) => each.id === id)?.indexedTo;
      if (from === undefined || from < this.#floor) return false;
      if (from >= this.#ceiling) return true;
      this.#floor = from;
      while ((this.#collected[first]?.command ?? Infinity) < from) first += 1;
      const entries = this.#collected.slice(first, first + entriesPerCommand);
      const end = this.#collected[first + entriesPerCommand]?.command ?? this.#ceiling;
      const range = { from, to: end < id ? end : undefined };
      const command = {
        op: 'backfill',
        feed: id,
        ...range,
        hasUnstamped: this.#hasUnstamped,
      } as const;
      accepted((await this.#gateway.submitUnordered(command, encodeEntries(entries))).reply);
    }
  }

  async #pauseIfDue(): Promise<void> {
    if ((this.#reads += 1) % readsPerTurn > 0) return;
    const { clock, watchers } = this.#gateway.parts;
    await new Promise<void>((resolve) => clock.soon(resolve));
    if (watchers.isClosed) throw shuttingDown();
  }
}

/** What a fork has inherited belongs to its source. */
function firstOwn({ start, source }: StreamRecord): number {
  return Math.max(start, source?.cut ?? 0);
}

function byPlace(one: NewEntry, other: NewEntry): number {
  return one.command - other.command;
}
