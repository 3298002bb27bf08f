/**
 * Decides which packs to copy to the end of the log. The log is trimmed from its start, so the oldest live pack keeps
 * everything after it in the archive. Expired packs are copied only if that frees something:
 *
 * - the log still has data that was removed from a stream, which must leave the archive in a bounded time; or
 * - the archive would shrink by at least half the size of these packs.
 */
import { sleep } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { Machine } from '../../machine/machine.js';
import { machineCursors } from '../../proto/protective-cursors.js';
import type { Applied } from '../state/apply.js';
import { chunkPrefix } from '../state/chunks.js';
import { extentIn, livePacks } from '../state/extents.js';
import { lastRemoval } from '../state/packing.js';
import type { StreamRecord } from '../state/stream-record.js';
import { streamKey } from '../state/stream-record.js';
import type { ColdReads } from './cold-reads.js';
import { itemBytes } from './pack-writer.js';

/** The limit of one round. */
const repacksMax = 4096;

/**
 * Every copy stays in the archive for a day after its trim. So however short the retention age, packs are left alone
 * for a minute per MiB that would be copied, up to a day.
 */
const restMsPerByte = 60_000 / 2 ** 20;
const restMsMax = 86_400_000;

/** Less than this is not worth a round. */
const gainBytesMin = 2 ** 16;

/** A measurement reads the whole store. It is repeated when the expired part has changed by this share. */
const remeasuredShare = 1 / 8;

const keysPerTurn = 1000;

export interface RepackingParts {
  readonly machine: Machine<Applied>;
  readonly client: Client;
  readonly cold: ColdReads;
  readonly signal: AbortSignal;
}

export interface Expiry {
  readonly firstOffset: number;
  /** Retention would trim to here if there were no packs. */
  readonly end: number;
  /** Where the latest snapshot of the streams begins. */
  readonly snapshotOffset: number;
}

export class Repacking {
  readonly #parts: RepackingParts;
  /** The size of the live items in a range of the log. */
  #measured = { from: 0, to: 0, bytes: 0 };
  #oldest = { offset: -1, timeMs: 0 };
  /** A snapshot that began before a removal has the removed data too, and may end in a later segment. */
  #snapshot = { offset: -1, staleUntil: -1 };

  constructor(parts: RepackingParts) {
    this.#parts = parts;
  }

  async expiry(): Promise<Expiry> {
    const { client, machine } = this.#parts;
    const nodes = (await client.status()).nodes.filter((node) => node.reachable);
    const expired = Math.max(0, ...nodes.map(({ archive }) => archive?.expiredOffset ?? 0));
    const cursors = await client[internal].positions();
    const machines = cursors.filter(({ name }) => machineCursors.test(name));
    return {
      firstOffset: Math.max(0, ...nodes.map(({ firstOffset }) => firstOffset)),
      end: Math.min(expired, ...machines.map(({ offset }) => offset)),
      snapshotOffset: machines.find(({ name }) => name === `machine/${machine.name}`)?.offset ?? 0,
    };
  }

  /** The offsets of the packs to copy now. The store must be at least as recent as `expiry`. */
  async due(expiry: Expiry): Promise<number[]> {
    const { machine, client } = this.#parts;
    const hasRemovedData = this.#hasRemovedData(expiry);
    const offsets: number[] = [];
    for (const offset of livePacks(machine.store)) {
      if (offset >= expiry.end || offsets.length === repacksMax) break;
      offsets.push(offset);
    }
    const [oldest] = offsets;
    if (oldest === undefined) return [];
    const liveBytes = await this.#liveBytes(oldest, expiry.end);
    // Copying causes snapshots, which must not be the reason for the next round.
    const costBytes = liveBytes + machine[internal].snapshotBytesFor(liveBytes);
    const gainBytes = expiry.end - oldest - costBytes;
    if (!hasRemovedData && gainBytes < Math.max(gainBytesMin, liveBytes / 2)) return [];
    const ageMs = client.environment.clock.wallMs() - (await this.#timeOf(oldest));
    return ageMs < Math.min(restMsMax, liveBytes * restMsPerByte) ? [] : offsets;
  }

  #hasRemovedData({ firstOffset, snapshotOffset }: Expiry): boolean {
    const { store, applied } = this.#parts.machine;
    const removal = lastRemoval(store);
    if (removal === undefined) return true;
    if (snapshotOffset !== this.#snapshot.offset) {
      const staleUntil = snapshotOffset < removal ? applied - 1 : this.#snapshot.staleUntil;
      this.#snapshot = { offset: snapshotOffset, staleUntil };
    }
    return Math.max(removal, this.#snapshot.staleUntil) >= firstOffset;
  }

  async #timeOf(offset: number): Promise<number> {
    if (this.#oldest.offset !== offset)
      this.#oldest = { offset, timeMs: (await this.#parts.cold.pack(offset)).timeMs };
    return this.#oldest.timeMs;
  }

  async #liveBytes(from: number, to: number): Promise<number> {
    const last = this.#measured;
    const moved = Math.abs(from - last.from) + Math.abs(to - last.to);
    if (moved >= remeasuredShare * (last.to - last.from))
      this.#measured = { from, to, bytes: await this.#measure(to) };
    // Whatever has expired since counts as live.
    return this.#measured.bytes + Math.max(0, to - this.#measured.to);
  }

  async #measure(before: number): Promise<number> {
    const { machine, client, signal } = this.#parts;
    const { store } = machine;
    let bytes = 0;
    let keys = 0;
    const isPauseDue = (): boolean => (keys += 1) % keysPerTurn === 0;
    for (const [key, { id, packed }] of store.entries<StreamRecord>({ prefix: streamKey('') })) {
      if (isPauseDue()) await sleep(client.environment.clock, 0, signal);
      if (packed === undefined) continue;
      const overheadBytes = itemBytes + Buffer.byteLength(JSON.stringify(key));
      for (const [, value] of store.entries<Buffer>({ prefix: chunkPrefix(id) })) {
        const extent = extentIn(value);
        if (extent === undefined) break;
        if (extent.pack < before) bytes += extent.length + overheadBytes;
        if (isPauseDue()) await sleep(client.environment.clock, 0, signal);
      }
    }
    return bytes;
  }
}
