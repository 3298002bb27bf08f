/** Reads packed stream data back from the log. */
import { crc32 } from 'node:zlib';
import { budgetBytes } from '../../common/memory-limit.js';
import type { Client } from '../../client/client.js';
import { verifyPage } from '../../client/read/pages.js';
import { Semaphore } from '../../common/semaphore.js';
import { CommandCodec } from '../../machine/command.js';
import type { Machine } from '../../machine/machine.js';
import { ValueCache } from '../../machine/store/value-cache.js';
import { entriesOf } from '../../proto/entries.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { StreamData } from '../state/chunks.js';
import { TieredData } from '../state/chunks.js';
import type { Extent } from '../state/extents.js';
import { ColdData, extentIn } from '../state/extents.js';
import { Rejected } from '../state/rejected.js';
import type { Applied } from '../state/apply.js';
import type { PackItem } from '../state/packing.js';
import { decodeCommand } from '../state/stream-command.js';

const cacheBytesMax = 32 * 2 ** 20;

/** A miss loads this many consecutive extents of the stream concurrently. */
const readAheadExtents = 8;

/** Packs that are read at a time, and that may wait for their turn. */
const loadingMax = 64;
const waitingMax = 10_000;

/** Includes the wait for a turn. */
const readTimeoutMs = 10_000;

export interface Pack {
  readonly items: readonly PackItem[];
  readonly payload: Buffer;
  /** When it was appended. */
  readonly timeMs: number;
}

export class ColdReads {
  /** The store, with the extents that are cached. */
  readonly cached: StreamData;
  readonly #machine: Machine<Applied>;
  readonly #client: Client;
  readonly #codec: CommandCodec;
  readonly #cache: ValueCache<Buffer>;
  readonly #reading = new Map<number, Promise<Pack>>();
  readonly #limit = new Semaphore(loadingMax, waitingMax, overloaded);

  constructor(machine: Machine<Applied>, client: Client, cacheBytes = cacheBytesMax) {
    const { memoryLimitBytes } = client.environment;
    this.#cache = new ValueCache(budgetBytes(cacheBytes, memoryLimitBytes), () => false);
    this.#machine = machine;
    this.#client = client;
    this.#codec = new CommandCodec(machine.name);
    this.cached = this.#view(new Map());
  }

  /**
   * Calls `attempt` until it has all the extents that it needs. Commands are applied between the attempts, so each
   * must look up its stream again.
   */
  async read<Result>(attempt: (data: StreamData) => Result): Promise<Result> {
    // Other reads may evict these from the cache before the next attempt.
    const pinned = new Map<string, Buffer>();
    const data = this.#view(pinned);
    for (;;) {
      try {
        return attempt(data);
      } catch (error) {
        if (!(error instanceof ColdData)) throw error;
        const chunk = await this.#loadUnlessMoved(error);
        if (chunk !== undefined) pinned.set(cacheKey(error.extent), chunk);
      }
    }
  }

  /** The encoded chunk that an extent refers to. */
  async load(extent: Extent): Promise<Buffer> {
    const cached = this.#cached(extent);
    if (cached !== undefined) return cached;
    const pack = await this.pack(extent.pack);
    // Concurrent callers share one copy.
    const chunk = this.#cached(extent) ?? chunkIn(pack, extent);
    this.#cache.set(cacheKey(extent), chunk);
    return chunk;
  }

  /** Concurrent calls share one read. */
  pack(offset: number): Promise<Pack> {
    const pack =
      this.#reading.get(offset) ??
      this.#readInTurn(offset).finally(() => this.#reading.delete(offset));
    this.#reading.set(offset, pack);
    return pack;
  }

  #view(pinned: ReadonlyMap<string, Buffer>): StreamData {
    return new TieredData(
      this.#machine.store,
      (extent) => pinned.get(cacheKey(extent)) ?? this.#cached(extent),
    );
  }

  #cached(extent: Extent): Buffer | undefined {
    return this.#cache.get(cacheKey(extent)) as Buffer | undefined;
  }

  /** This replica may lag behind a repack and the trim after it, or behind a restore. */
  async #loadUnlessMoved({ key, extent }: ColdData): Promise<Buffer | undefined> {
    try {
      return await this.#loadAhead(key, extent);
    } catch (error) {
      if (error instanceof Rejected || asLogLogError(error).code === 'DEADLINE') throw error;
      await this.#machine.barrier({ timeoutMs: readTimeoutMs });
      const current = extentIn(this.#machine.store.get<Buffer>(key));
      if (current !== undefined && cacheKey(current) === cacheKey(extent)) throw error;
      return undefined;
    }
  }

  async #loadAhead(key: string, extent: Extent): Promise<Buffer> {
    const prefix = key.slice(0, key.indexOf('@') + 1);
    const range = { prefix, from: `${key}\0`, limit: readAheadExtents - 1 };
    const following = [...this.#machine.store.entries<Buffer>(range)].flatMap(
      ([, value]) => extentIn(value) ?? [],
    );
    const needed = this.load(extent);
    await Promise.allSettled([needed, ...following.map((each) => this.load(each))]);
    return needed;
  }

  /** Earlier reads have earlier deadlines, so the wait needs no timer. */
  #readInTurn(offset: number): Promise<Pack> {
    const { clock } = this.#client.environment;
    const deadlineMs = clock.monotonicMs() + readTimeoutMs;
    return this.#limit.run(() => {
      const timeoutMs = Math.ceil(deadlineMs - clock.monotonicMs());
      if (timeoutMs <= 0) throw overloaded();
      return this.#readPack(offset, timeoutMs);
    });
  }

  async #readPack(offset: number, timeoutMs: number): Promise<Pack> {
    const page = await this.#client.readPage({ offset, limit: 1, timeoutMs });
    const [entry] = verifyPage(page, offset).flatMap((batch) => [...entriesOf(batch, offset)]);
    const sent = entry?.offset === offset ? this.#codec.decode(entry.data) : undefined;
    const decoded = sent?.kind === 'command' ? decodeCommand(sent.data) : undefined;
    if (entry === undefined || decoded?.command.op !== 'pack') throw mismatch(offset);
    return { items: decoded.command.items, payload: decoded.bytes, timeMs: entry.time.getTime() };
  }
}

/** Throws DATA_CORRUPT unless the pack has the chunk that the extent describes. */
export function chunkIn({ payload }: Pack, { pack, at, length, checksum }: Extent): Buffer {
  // A view would keep the pack in memory, and a pooled copy its pool.
  const chunk = Buffer.alloc(length);
  chunk.set(payload.subarray(at, at + length));
  if (crc32(chunk) !== checksum) throw mismatch(pack);
  return chunk;
}

/** The checksum distinguishes packs at the same offset before and after a restore. */
function cacheKey({ pack, at, checksum }: Extent): string {
  return `${pack} ${at} ${checksum}`;
}

function overloaded(): Rejected {
  return new Rejected('UNAVAILABLE', 'too many reads are waiting for tiered data; retry later');
}

function mismatch(offset: number): LogLogError {
  const message =
    `the stream store refers to data that the log does not have at offset ${offset}; ` +
    'stop this gateway and move its streams directory away to rebuild it from the log';
  return new LogLogError('DATA_CORRUPT', message);
}
