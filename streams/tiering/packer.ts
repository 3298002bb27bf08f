/**
 * The background work of tiering, which every gateway runs once tiering is enabled. One loop moves hot data from the
 * store into packs in the log when it exceeds `hotBytes`. A second loop saves the cursor that protects live packs,
 * merges small extents, and moves live extents out of the part of the log that retention wants to trim. After an
 * error, a loop pauses for `retryMs`.
 *
 * Gateways take turns at packing and repacking. The turn is free, ours or a rival's. A gateway bids for a free turn with
 * an empty pack, and the first bid in the log wins. Each pack of the holder renews the turn, and `turnMs` without one
 * frees it. The turn is measured on local clocks and only avoids duplicate work: two gateways that pack at once waste
 * log space, but the state machine checks each item when it applies a pack.
 */
import { deferred, Scope, sleep } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import type { Machine } from '../../machine/machine.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { livePacks } from '../state/extents.js';
import { isTiered } from '../state/packing.js';
import type { Applied } from '../state/apply.js';
import { encodeCommand } from '../state/stream-command.js';
import type { ColdReads } from './cold-reads.js';
import { packsCursor } from './enable.js';
import { backlogBytesMax, HotData } from './hot-data.js';
import { hotItems, liveItems, mergedItem } from './pack-items.js';
import type { PackedChunk } from './pack-writer.js';
import { packBytesMax, PackWriter } from './pack-writer.js';
import type { Expiry } from './repacking.js';
import { Repacking } from './repacking.js';

/** Mean pauses. They are randomized, so that one gateway starts before the others. */
const packPauseMs = 100;
const maintenancePauseMs = 5000;
const retryMs = 10_000;

/** A gateway keeps its turn for so long after its last pack. */
const turnMs = 2000;

/** Reads from the log that merging and repacking issue at a time. */
const concurrentReads = 16;

/** An erasure copies this many packs, of at most 256 KiB, and then lets the archive catch up to within their size. */
const packsPerErasureRound = 256;
const uploadLagBytesMax = packsPerErasureRound * packBytesMax;
const uploadPollMs = 500;

/** Streams that wait for a merge. Others are merged after their next pack. */
const mergesMax = 100_000;

/** Saving the cursor extends the log. Without live packs it moves in such steps, or when retention reaches it. */
const cursorStepBytes = 2 ** 15;

/** Short, so that a position is not retried into a cluster that was restored meanwhile. */
const cursorTimeoutMs = 2000;

export interface PackerParts {
  readonly machine: Machine<Applied>;
  readonly client: Client;
  readonly cold: ColdReads;
  readonly hotBytes: number;
  readonly logger: Logger | undefined;
}

export class Packer {
  readonly hot: HotData;
  readonly #parts: PackerParts;
  readonly #clock: Clock;
  readonly #scope: Scope;
  readonly #id: number;
  readonly #repacking: Repacking;
  /** The gateway that packed last, and when. */
  #turn = { packer: 0, seenMs: -Infinity };
  readonly #unmerged = new Set<string>();
  /** The rounds that are writing packs. */
  readonly #rounds = new Set<Promise<void>>();
  #isSnapshotDue = false;
  #isStarted = false;

  constructor(parts: PackerParts) {
    const { clock, random } = parts.client.environment;
    this.#parts = parts;
    this.#clock = clock;
    this.#scope = new Scope(clock, 'stream tiering', {});
    this.#id = 1 + random.bytes(4).readUInt32LE();
    this.#repacking = new Repacking({ ...parts, signal: this.#scope.signal });
    this.hot = new HotData(parts.machine.store, clock, parts.hotBytes, this.#scope.signal);
    if (isTiered(parts.machine.store)) this.#start();
  }

  /** Packing has its own loop, because maintenance may wait for the archive. */
  #start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    this.#parts.machine[internal].spareSnapshots();
    void this.#repeat(packPauseMs, () => this.pack());
    void this.#repeat(maintenancePauseMs, () => this.#maintain());
  }

  applied({ addedBytes, packer }: Applied): void {
    if (!isTiered(this.#parts.machine.store)) return;
    this.#start();
    this.hot.add(addedBytes);
    if (packer === undefined || (this.#holder ?? packer) !== packer) return;
    this.#turn = { packer, seenMs: this.#clock.monotonicMs() };
  }

  /** Resolves when the rounds in progress have ended. Their packs may have data that was deleted meanwhile. */
  async written(): Promise<void> {
    await Promise.all(this.#rounds);
  }

  /** Resolves when this replica has applied the items. */
  replace(items: readonly PackedChunk[]): Promise<void> {
    return this.#write(async (writer) => {
      for (const packed of items) await writer.add(packed);
    });
  }

  /** Copies the live data of all packs before the offset to the end of the log, so that the log can be trimmed there. It takes no turn. */
  async repackBefore(before: number, signal: AbortSignal): Promise<void> {
    const { machine } = this.#parts;
    if (!isTiered(machine.store)) return;
    for (;;) {
      const offsets: number[] = [];
      for (const offset of livePacks(machine.store)) {
        if (offset >= before || offsets.length === packsPerErasureRound) break;
        offsets.push(offset);
      }
      if (offsets.length === 0) return this.#saveCursor(before);
      await this.#untilUploaded(signal);
      await this.#copy(offsets, () => signal.aborted);
      signal.throwIfAborted();
    }
  }

  /** Packs leave the disks only after their upload, and the tiered data may be larger than the disks. */
  async #untilUploaded(signal: AbortSignal): Promise<void> {
    for (;;) {
      const { nodes } = await this.#parts.client.status({ signal });
      const lags = nodes.map((node) => (node.reachable ? (node.archive?.lagBytes ?? 0) : 0));
      if (Math.max(...lags) <= uploadLagBytesMax) return;
      await sleep(this.#clock, uploadPollMs, signal);
    }
  }

  close(): void {
    this.#scope.abort(new LogLogError('CLOSED', 'the streams are closed'));
  }

  get #holder(): number | undefined {
    return this.#clock.monotonicMs() - this.#turn.seenMs < turnMs ? this.#turn.packer : undefined;
  }

  get #hasRival(): boolean {
    return (this.#holder ?? this.#id) !== this.#id;
  }

  /** Gateways notice the same work at the same time. Each appends an empty pack, and the first in the log wins. */
  async #takeTurn(): Promise<boolean> {
    if (this.#holder === undefined) {
      await this.#parts.machine[internal].submitAhead(
        encodeCommand({ op: 'pack', packer: this.#id, items: [] }, Buffer.alloc(0)),
      );
    }
    return !this.#hasRival;
  }

  async #repeat(pauseMs: number, work: () => Promise<void>): Promise<void> {
    const { machine, client, logger } = this.#parts;
    let delayMs = pauseMs;
    while (this.#scope.reason === undefined) {
      try {
        await sleep(
          this.#clock,
          delayMs * (0.5 + client.environment.random.fraction()),
          this.#scope.signal,
        );
        delayMs = pauseMs;
        // A restore can return to a state without tiering.
        if (isTiered(machine.store)) await work();
      } catch (error) {
        const { code, message } = asLogLogError(error);
        if (this.#scope.reason !== undefined || code === 'CLOSED') return this.close();
        // A read-only gateway leaves the work to the others.
        if (code !== 'PERMISSION_DENIED')
          logger?.warn({ code, reason: message }, 'stream tiering failed; retrying');
        delayMs = retryMs;
      }
    }
  }

  /** One round, if the store has too much hot data and no other gateway is packing. */
  async pack(): Promise<void> {
    const { machine, hotBytes } = this.#parts;
    if (!this.hot.isScanDue || (this.#hasRival && !this.hot.isThrottled)) return;
    await machine.barrier();
    const streams = await this.hot.scan();
    if (streams.length === 0) return;
    if (!(await this.#takeTurn())) return sleep(this.#clock, turnMs, this.#scope.signal);
    let bytes = 0;
    await this.#write(async (writer) => {
      for (const { path } of streams) {
        for (const packed of hotItems(machine.store, path, this.#clock.wallMs())) {
          if (this.#hasRival) return;
          await writer.add(packed);
          bytes += packed.chunk.length;
        }
        if (this.#unmerged.size < mergesMax) this.#unmerged.add(path);
      }
    });
    // Otherwise the local log would grow by a multiple of the last, untiered snapshot before the next one.
    this.#isSnapshotDue ||= bytes > hotBytes + 2 * backlogBytesMax;
  }

  async #maintain(): Promise<void> {
    const { machine } = this.#parts;
    const expiry = await this.#repacking.expiry();
    await this.#saveCursor(expiry.end);
    // An explicit snapshot would vouch for a replica that has diverged.
    if (this.#isSnapshotDue && machine[internal].point() !== undefined) await machine.snapshot();
    this.#isSnapshotDue = false;
    await this.#merge();
    // Last, because a lost pack makes it fail in every round, until its streams are deleted.
    await this.#repack(expiry);
  }

  /** Later packs have higher offsets, so the position stays safe however late it is saved. The log is to be trimmed at `trimOffset`. */
  async #saveCursor(trimOffset: number): Promise<void> {
    const { machine, client } = this.#parts;
    const cursor = client.cursor(packsCursor);
    const saved = await cursor.position();
    await machine.barrier();
    const [oldest] = livePacks(machine.store);
    const position = oldest ?? machine.applied;
    const point = machine[internal].point();
    if (point === undefined) return;
    const lag = position - (saved ?? Infinity);
    const mayLag = oldest === undefined && (saved ?? 0) >= trimOffset;
    if (lag >= 0 && lag <= (mayLag ? cursorStepBytes : 0)) return;
    await cursor[internal](position, { point }, { timeoutMs: cursorTimeoutMs });
  }

  async #repack(expiry: Expiry): Promise<void> {
    const offsets = await this.#repacking.due(expiry);
    if (offsets.length > 0 && (await this.#takeTurn()))
      await this.#copy(offsets, () => this.#hasRival);
  }

  async #copy(offsets: number[], isInterrupted: () => boolean): Promise<void> {
    const { machine, cold } = this.#parts;
    await this.#write(async (writer) => {
      while (offsets.length > 0 && !isInterrupted()) {
        const reads = offsets
          .splice(0, concurrentReads)
          .map(async (offset) => liveItems(machine.store, offset, await cold.pack(offset)));
        for (const items of await Promise.all(reads))
          for (const packed of items) await writer.add(packed);
      }
    });
  }

  async #merge(): Promise<void> {
    const { machine, cold } = this.#parts;
    const paths = [...this.#unmerged];
    this.#unmerged.clear();
    if (paths.length === 0) return;
    await this.#write(async (writer) => {
      while (paths.length > 0) {
        const reads = paths
          .splice(-concurrentReads)
          .map((path) => mergedItem(machine.store, cold, path));
        for (const packed of await Promise.all(reads))
          if (packed !== undefined) await writer.add(packed);
        await sleep(this.#clock, 0, this.#scope.signal);
      }
    });
  }

  /** Resolves when this replica has applied the packs. */
  async #write(fill: (writer: PackWriter) => Promise<void>): Promise<void> {
    const { machine, client } = this.#parts;
    const writer = new PackWriter(client, this.#id, this.#scope.signal);
    const round = deferred<void>();
    this.#rounds.add(round.promise);
    try {
      await fill(writer);
    } finally {
      await writer.close().finally(() => {
        this.#rounds.delete(round.promise);
        round.resolve();
      });
    }
    await machine.barrier();
  }
}
