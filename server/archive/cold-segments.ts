/** Finds the archived segment that holds an offset, and caches its index. */
import { batchEnd, decodeHeader } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import { batchBytesMax, headerBytes } from '../../proto/limits.js';
import { corrupt, offsetAt, positionOf } from '../log/segment.js';
import { scanChunkBytes } from '../log/segment-files.js';
import { SegmentIndex } from '../log/segment-index.js';
import type { Bucket } from './bucket.js';
import { download } from './bucket.js';

/** Cached indexes cover this much of the log, which takes 2 MiB. */
const indexedBytesMax = 16 * 2 ** 30;
const indexesMax = 1024;

/** Cached listings, each of up to about a thousand segments. */
const listingsMax = 16;

interface Extent {
  readonly offset: number;
  readonly end: number;
}

export interface ColdSegment extends Extent {
  readonly name: string;
  readonly index: SegmentIndex;
}

export class ColdSegments {
  readonly #bucket: Bucket;
  readonly #segmentBytesMax: number;
  /** By name prefix. */
  readonly #listings = new Map<string, readonly Extent[]>();
  readonly #indexes = new Map<number, Promise<SegmentIndex>>();

  constructor(bucket: Bucket, segmentBytesMax: number) {
    this.#bucket = bucket;
    this.#segmentBytesMax = segmentBytesMax;
  }

  /** Throws DATA_CORRUPT if the archive has no such segment. */
  async find(offset: number): Promise<ColdSegment> {
    const extent = await this.#extentWith(offset);
    const loading = this.#indexes.get(extent.offset) ?? this.#loadIndex(extent);
    const countMax = Math.min(indexesMax, indexedBytesMax / this.#segmentBytesMax);
    remember(this.#indexes, extent.offset, loading, countMax);
    try {
      return { ...extent, name: this.#bucket.names.segment(extent.offset), index: await loading };
    } catch (error) {
      this.#indexes.delete(extent.offset);
      throw error;
    }
  }

  /** Discards the caches after corruption, which an operator may repair by replacing an object. */
  forget(): void {
    this.#listings.clear();
    this.#indexes.clear();
  }

  async #extentWith(offset: number): Promise<Extent> {
    const { store, names, signal } = this.#bucket;
    const holds = (extent: Extent): boolean => extent.offset <= offset && offset < extent.end;
    const prefixes = this.#prefixesFor(offset);
    const cached = prefixes.flatMap((prefix) => this.#listings.get(prefix) ?? []).find(holds);
    if (cached !== undefined) return cached;
    for (const prefix of prefixes) {
      const extents = (await store.list(prefix, signal)).flatMap(({ name, size }) => {
        const object = names.parse(name);
        if (object?.type !== 'segment') return [];
        return [{ offset: object.offset, end: offsetAt(object.offset, size) }];
      });
      remember(this.#listings, prefix, extents, listingsMax);
      const found = extents.find(holds);
      if (found !== undefined) return found;
    }
    throw new LogLogError(
      'DATA_CORRUPT',
      `the segment with offset ${offset} is missing from ${store.url}/${names.prefix}; check the ` +
        `archive with 'loglog verify ${store.url}'`,
    );
  }

  /** Names have a fixed width, so omitting their last digits lists the neighbours of an offset. */
  #prefixesFor(offset: number): string[] {
    const omitted = String(this.#segmentBytesMax).length + 2;
    const step = 10 ** omitted;
    const lowest = Math.max(0, offset - Math.max(this.#segmentBytesMax, batchBytesMax));
    const prefixes: string[] = [];
    for (let start = offset - (offset % step); start + step > lowest; start -= step) {
      const name = this.#bucket.names.segment(start);
      prefixes.push(name.slice(0, name.lastIndexOf('.') - omitted));
    }
    return prefixes;
  }

  async #loadIndex(extent: Extent): Promise<SegmentIndex> {
    const { store, names, signal } = this.#bucket;
    const bytes = await store.get(names.index(extent.offset), undefined, signal);
    const saved = bytes && SegmentIndex.decode(bytes, extent.offset, extent.end);
    return saved ?? this.#rebuildIndex(extent);
  }

  /** As on disk, the index is a cache: without it the segment is still readable. */
  async #rebuildIndex({ offset: baseOffset, end }: Extent): Promise<SegmentIndex> {
    const name = this.#bucket.names.segment(baseOffset);
    const index = new SegmentIndex(baseOffset);
    for (let offset = baseOffset; offset < end;) {
      const from = offset;
      const range = { position: positionOf(baseOffset, from), length: scanChunkBytes };
      const bytes = await download(this.#bucket, name, range);
      do {
        const decoded = decodeHeader(bytes, offset - from);
        if (!decoded.ok || decoded.header.offset !== offset) {
          throw inArchive(this.#bucket, corrupt(baseOffset, offset, 'the batch header is invalid'));
        }
        index.add(offset);
        offset = batchEnd(decoded.header);
      } while (offset - from + headerBytes <= bytes.length);
    }
    return index;
  }
}

/** Adds the location to an error of `corrupt`, which would otherwise suggest a local file. */
export function inArchive({ store, names }: Bucket, { code, message }: LogLogError): LogLogError {
  const remedy = `check the archive with 'loglog verify ${store.url}'`;
  return new LogLogError(code, `${store.url}/${names.prefix}log/${message}; ${remedy}`);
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
