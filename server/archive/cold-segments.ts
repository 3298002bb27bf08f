/** Finds the segment of this log's history that holds an evicted offset, and caches its index. */
import { batchBytesMax } from '../../proto/limits.js';
import type { ChainedIndex } from './archived-index.js';
import { downloadChainedIndex } from './archived-index.js';
import type { Bucket } from './bucket.js';
import { extentOf } from './inventory.js';
import type { ArchiveObject, SegmentLink } from './object-names.js';
import { digits } from './object-names.js';
import type { Anchor, ChainListing } from './segment-chain.js';
import { linksBefore, startOf } from './segment-chain.js';

/** Cached indexes cover this much of the log, which takes 6 MiB. */
const indexedBytesMax = 16 * 2 ** 30;
const indexesMax = 1024;

/** Cached links take about 400 bytes each, and cover 4 TiB of a log with the default segment size. */
const linksMax = 65_536;

export interface ColdSegment extends SegmentLink, ChainedIndex {
  readonly name: string;
}

export class ColdSegments {
  readonly #bucket: Bucket;
  readonly #segmentBytesMax: number;
  readonly #origin: () => Anchor;
  /** Ascending. Each was reached from the start of the local part; there may be gaps between them. */
  #links: SegmentLink[] = [];
  /** The steps back that are in progress, by the offset at which they start. */
  readonly #steps = new Map<number, Promise<void>>();
  readonly #indexes = new Map<number, Promise<ChainedIndex>>();
  readonly #listing: ChainListing = {
    links: async (end) =>
      (await this.#list('link', end, end)).filter((object) => object.type === 'link'),
    segments: async (end) => {
      const lowest = Math.max(0, end - Math.max(this.#segmentBytesMax, batchBytesMax));
      return (await this.#list('log', lowest, end - 1)).flatMap((object) =>
        object.type === 'segment' ? [extentOf(object.offset, object.size)] : [],
      );
    },
  };

  constructor(bucket: Bucket, segmentBytesMax: number, origin: () => Anchor) {
    this.#bucket = bucket;
    this.#segmentBytesMax = segmentBytesMax;
    this.#origin = origin;
  }

  /** `offset` is before the local part. Throws DATA_CORRUPT if the hash chain does not lead there. */
  async find(offset: number): Promise<ColdSegment> {
    const link = await this.#linkWith(offset);
    const loading = this.#indexes.get(link.offset) ?? downloadChainedIndex(this.#bucket, link);
    const countMax = Math.min(indexesMax, indexedBytesMax / this.#segmentBytesMax);
    remember(this.#indexes, link.offset, loading, countMax);
    try {
      return { ...link, name: this.#bucket.names.segment(link.offset), ...(await loading) };
    } catch (error) {
      this.#indexes.delete(link.offset);
      throw error;
    }
  }

  /** Discards the indexes after corruption, which an operator may repair by replacing an object. */
  forget(): void {
    this.#indexes.clear();
  }

  async #linkWith(offset: number): Promise<SegmentLink> {
    for (;;) {
      const next = this.#links[this.#countEndedBy(offset)];
      if (next !== undefined && next.offset <= offset) return next;
      const anchor = next === undefined ? this.#origin() : startOf(next);
      const step =
        this.#steps.get(anchor.offset) ??
        this.#stepBack(anchor, offset).finally(() => this.#steps.delete(anchor.offset));
      this.#steps.set(anchor.offset, step);
      await step;
    }
  }

  async #stepBack(anchor: Anchor, from: number): Promise<void> {
    const found = await linksBefore(this.#bucket, this.#listing, anchor, from);
    // Every second link stays, so that the next walk is short.
    if (this.#links.length > linksMax) this.#links = this.#links.filter((_, i) => i % 2 === 0);
    for (const link of found) {
      const at = this.#countEndedBy(link.offset);
      if (this.#links[at]?.offset !== link.offset) this.#links.splice(at, 0, link);
    }
  }

  #countEndedBy(offset: number): number {
    let low = 0;
    for (let high = this.#links.length; low < high;) {
      const middle = (low + high) >> 1;
      if ((this.#links[middle]?.end ?? Infinity) <= offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Names have a fixed width, so omitting their last digits lists up to a thousand neighbours of an offset. */
  async #list(
    directory: 'link' | 'log',
    lowest: number,
    highest: number,
  ): Promise<(ArchiveObject & { readonly size: number })[]> {
    const { store, names, signal } = this.#bucket;
    const omitted = String(this.#segmentBytesMax).length + 2;
    const step = 10 ** omitted;
    const objects = [];
    for (let start = lowest - (lowest % step); start <= highest; start += step) {
      const prefix = `${names.prefix}${directory}/${digits(start).slice(0, -omitted)}`;
      for (const { name, size } of await store.list(prefix, signal)) {
        const object = names.parse(name);
        if (object !== undefined) objects.push({ size, ...object });
      }
    }
    return objects;
  }
}

/** Makes the key the newest of the map, and drops the oldest beyond `countMax`. */
function remember<Key, Value>(
  map: Map<Key, Value>,
  key: Key,
  value: Value,
  countMax: number,
): void {
  map.delete(key);
  map.set(key, value);
  const [oldest = key] = map.keys();
  if (map.size > countMax) map.delete(oldest);
}
