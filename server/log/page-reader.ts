/** Reads pages from segment files; keeps a bounded number of files open, each with its index. */
import { batchEnd } from '../../proto/batch.js';
import type { Disk, DiskFile } from '../disk/disk.js';
import { findBatch, readSealedIndex } from './segment-index.js';
import type { LogPage } from './recent.js';
import { emptyPage } from './recent.js';
import { positionOf } from './segment.js';
import { openSegmentFile, readSegment, SegmentWindow } from './segment-files.js';
import type { SegmentIndex } from './segment-index.js';
import { wholeBatches } from './scan.js';

/** How much is read to find a batch: the distance between two entries of an index. */
const findChunkBytes = 64 * 1024;

export interface PageReaderOptions {
  readonly disk: Disk;
  /** The directory that holds the segments. */
  readonly directory: string;
  readonly segmentBytesMax: number;
  /** How many files stay open, each with its index. */
  readonly indexCacheMax: number;
}

/** A segment, up to where it can be read now. */
export interface PageSource {
  readonly baseOffset: number;
  /** The index of the open segment. The reader loads the index of a sealed one itself. */
  readonly openIndex: SegmentIndex | undefined;
  /** What follows is not durable yet, or in the next segment. */
  readonly endOffset: number;
}

interface Cached {
  readonly file: Promise<DiskFile>;
  /** Absent until the segment is sealed and read. */
  index: SegmentIndex | undefined;
  readers: number;
  /** No longer in the cache. The last reader closes the file. */
  dropped: boolean;
}

export class PageReader {
  readonly #options: PageReaderOptions;
  /** In LRU order: the most recently used segment is last. */
  readonly #cache = new Map<number, Cached>();

  constructor(options: PageReaderOptions) {
    this.#options = options;
  }

  /**
   * Reads complete batches from the one that holds `offset`, up to `below`, of at most `limit` bytes if
   * there are several. Verifies each; throws DATA_CORRUPT.
   */
  read(source: PageSource, offset: number, limit: number, below: number): Promise<LogPage> {
    const { baseOffset, endOffset } = source;
    return this.#use(baseOffset, async (file, cached) => {
      const index = source.openIndex ?? (await this.#sealedIndex(baseOffset, cached));
      const length = positionOf(baseOffset, endOffset);
      const window = new SegmentWindow(file, baseOffset, length, findChunkBytes);
      const first = await findBatch(window, index, offset);
      const firstEnd = batchEnd(first);
      if (firstEnd > below) return emptyPage(first.offset);
      const end = Math.min(below, endOffset, Math.max(firstEnd, first.offset + limit));
      const count = end - first.offset;
      const position = positionOf(baseOffset, first.offset);
      const bytes = await readSegment(file, baseOffset, position, count);
      return wholeBatches(bytes, baseOffset, first.offset, count);
    });
  }

  /** Closes the segments from `baseOffset` on, after they were truncated or removed. */
  async forget(baseOffset: number): Promise<void> {
    const gone = [...this.#cache.keys()].filter((base) => base >= baseOffset);
    await Promise.all(gone.map((base) => this.drop(base)));
  }

  /** Closes a segment, so that the next reader opens the repaired file and index. */
  async drop(baseOffset: number): Promise<void> {
    const cached = this.#cache.get(baseOffset);
    if (cached === undefined) return;
    this.#cache.delete(baseOffset);
    cached.dropped = true;
    await closeUnread(cached);
  }

  /** Files in use are closed after their last read. */
  close(): Promise<void> {
    return this.forget(0);
  }

  async #use<T>(
    baseOffset: number,
    action: (file: DiskFile, cached: Cached) => Promise<T>,
  ): Promise<T> {
    const cached = this.#cached(baseOffset);
    cached.readers += 1;
    try {
      const oldest = this.#cache.keys().next();
      if (this.#cache.size > this.#options.indexCacheMax && oldest.done !== true) {
        await this.drop(oldest.value);
      }
      return await action(await cached.file, cached);
    } finally {
      cached.readers -= 1;
      if (cached.dropped) await closeUnread(cached);
    }
  }

  #cached(baseOffset: number): Cached {
    const cached = this.#cache.get(baseOffset) ?? {
      file: this.#open(baseOffset),
      index: undefined,
      readers: 0,
      dropped: false,
    };
    this.#cache.delete(baseOffset);
    this.#cache.set(baseOffset, cached);
    return cached;
  }

  async #open(baseOffset: number): Promise<DiskFile> {
    const { disk, directory } = this.#options;
    try {
      return await openSegmentFile(disk, directory, baseOffset);
    } catch (error) {
      this.#cache.delete(baseOffset);
      throw error;
    }
  }

  async #sealedIndex(baseOffset: number, cached: Cached): Promise<SegmentIndex> {
    const { disk, directory, segmentBytesMax } = this.#options;
    cached.index ??= await readSealedIndex(disk, directory, baseOffset, segmentBytesMax);
    return cached.index;
  }
}

async function closeUnread(cached: Cached): Promise<void> {
  if (cached.readers > 0) return;
  const [opened] = await Promise.allSettled([cached.file]);
  if (opened.status === 'fulfilled') await opened.value.close();
}
