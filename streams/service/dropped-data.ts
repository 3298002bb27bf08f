/** The share of an erasure that removes what trims and limits have dropped from streams that still exist (state/blanking.ts). */
import { rawOf } from '../../machine/store/key-values.js';
import { blanked, isWithin, unreadRanges } from '../state/blanking.js';
import { chunkEnd, chunkKey, chunkStartFrom } from '../state/chunks.js';
import type { Extent } from '../state/extents.js';
import { encodeExtent, extentIn } from '../state/extents.js';
import { checksumOf } from '../state/packing.js';
import { accepted } from '../state/rejected.js';
import type { Range } from '../state/shared-ranges.js';
import { streamAt } from '../state/stream-record.js';
import type { PackedChunk } from '../tiering/pack-writer.js';
import type { Gateway } from './gateway.js';

const chunksPerCommand = 64;

interface Remnants {
  /** The starts of the chunks and extents that a `blank` command changes or removes. */
  readonly chunks: number[];
  /** The extents that are partly readable, and may have been blanked before. */
  readonly extents: [start: number, extent: Extent][];
}

export class DroppedData {
  readonly #gateway: Gateway;
  readonly #signal: AbortSignal;
  /** Yields the paths of all streams, as many at a time as are examined concurrently. */
  readonly #paths: () => AsyncIterable<readonly string[]>;
  #forksBySource = new Map<string, string[]>();
  #findingForks: Promise<void> | undefined;

  constructor(
    gateway: Gateway,
    signal: AbortSignal,
    paths: () => AsyncIterable<readonly string[]>,
  ) {
    this.#gateway = gateway;
    this.#signal = signal;
    this.#paths = paths;
  }

  async erase(): Promise<void> {
    for await (const paths of this.#paths())
      await Promise.all(paths.map((path) => this.#eraseIn(path)));
  }

  /** Repeats until nothing is found, because a concurrent fork or pack makes a change ineffective. */
  async #eraseIn(path: string): Promise<void> {
    const { store, parts } = this.#gateway;
    // A stream at its limit keeps dropping data, so only the present start counts.
    const { id, start: end = 0 } = streamAt(store, path) ?? {};
    while (id !== undefined && end > 0 && streamAt(store, path)?.id === id) {
      this.#signal.throwIfAborted();
      const forks = this.#forksOf(path);
      const ranges = unreadRanges(store, path, forks)
        ?.filter(([from]) => from < end)
        .map(([from, to]): Range => [from, Math.min(to, end)]);
      if (ranges === undefined) {
        await (this.#findingForks ??= this.#findForks());
        continue;
      }
      const { chunks, extents } = this.#remnantsIn(id, ranges);
      if (chunks.length > 0) {
        const { reply } = await this.#gateway.submitUnordered({ op: 'blank', path, forks, chunks });
        if (reply.code !== 'STREAM_CONFLICT') accepted(reply);
        continue;
      }
      const items: PackedChunk[] = [];
      for (const [from, extent] of extents) {
        const chunk = blanked(await parts.cold.load(extent), from, ranges);
        if (chunk === undefined) continue;
        const replaces = checksumOf([encodeExtent(extent)]);
        const to = from + extent.streamBytes;
        items.push({ chunk, item: { path, id, from, to, length: chunk.length, replaces } });
      }
      if (items.length === 0) return;
      await parts.packer.replace(items);
    }
  }

  #remnantsIn(id: number, ranges: readonly Range[]): Remnants {
    const { store } = this.#gateway;
    const found: Remnants = { chunks: [], extents: [] };
    let position = 0;
    for (const [from, to] of ranges) {
      while (found.chunks.length < chunksPerCommand && position < to) {
        const start = chunkStartFrom(store, id, Math.max(from, position));
        if (start === undefined || start >= to) break;
        const key = chunkKey(id, start);
        const value = rawOf(store).borrow(key);
        const extent = extentIn(value);
        if (isWithin(store, id, start, ranges)) found.chunks.push(start);
        else if (extent !== undefined) found.extents.push([start, extent]);
        else if (value !== undefined && blanked(value, start, ranges)) found.chunks.push(start);
        position = chunkEnd(store, key);
      }
    }
    return found;
  }

  /** The forks of a stream and theirs, as of the last scan. */
  #forksOf(path: string): string[] {
    // The scan is not atomic, so a reused path could form a cycle.
    const paths = new Set([path]);
    for (const each of paths)
      for (const fork of this.#forksBySource.get(each) ?? []) paths.add(fork);
    return [...paths].slice(1);
  }

  async #findForks(): Promise<void> {
    const forksBySource = new Map<string, string[]>();
    for await (const paths of this.#paths()) {
      for (const path of paths) {
        const source = streamAt(this.#gateway.store, path)?.source?.path;
        if (source === undefined) continue;
        const siblings = forksBySource.get(source) ?? [];
        forksBySource.set(source, siblings);
        siblings.push(path);
      }
    }
    this.#forksBySource = forksBySource;
    this.#findingForks = undefined;
  }
}
