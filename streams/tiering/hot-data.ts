/** Tracks how much stream data is in the store, and holds appends back when packing cannot keep up. */
import { sleep } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { firstHotChunk, hotStart } from '../state/packing.js';
import { Rejected } from '../state/rejected.js';
import type { StreamRecord } from '../state/stream-record.js';
import { streamKey } from '../state/stream-record.js';

/** Appends may outrun packing by this much. */
export const backlogBytesMax = 64 * 2 ** 20;

/** Streams that were not used for so long are packed first. */
const idleMs = 60_000;

/** The count misses deletes, trims and rebuilds of the store, so it is corrected this often. */
const scanIntervalMs = 600_000;

const streamsPerTurn = 500;
const throttlePollMs = 20;

interface HotStream {
  readonly path: string;
  readonly bytes: number;
  readonly isIdle: boolean;
}

export class HotData {
  readonly #store: KeyValues;
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #signal: AbortSignal;
  #bytes = 0;
  /** Appends wait above it. For a store that was large when tiering began, it starts high and follows the store down. */
  #ceiling = Infinity;
  #scannedMs = -Infinity;

  constructor(store: KeyValues, clock: Clock, bytesMax: number, signal: AbortSignal) {
    this.#store = store;
    this.#clock = clock;
    this.#bytesMax = bytesMax;
    this.#signal = signal;
  }

  get isScanDue(): boolean {
    return (
      this.#bytes > this.#bytesMax || this.#clock.monotonicMs() - this.#scannedMs > scanIntervalMs
    );
  }

  get isThrottled(): boolean {
    return this.#bytes > this.#ceiling;
  }

  /** Negative for bytes that were packed. */
  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#scannedMs === -Infinity) return;
    this.#ceiling = Math.min(
      this.#ceiling,
      Math.max(this.#bytes, this.#bytesMax) + backlogBytesMax,
    );
  }

  async untilUnthrottled(timeoutMs: number): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs;
    while (this.isThrottled) {
      if (this.#clock.monotonicMs() > deadlineMs) {
        throw new Rejected(
          'UNAVAILABLE',
          'stream tiering cannot keep up with appends; retry later',
        );
      }
      await sleep(this.#clock, throttlePollMs, this.#signal);
    }
  }

  /** Recounts, and returns the streams to pack so that half of the limit remains: idle ones first, then the largest. */
  async scan(): Promise<HotStream[]> {
    const before = this.#bytes;
    const streams = await this.#hotStreams();
    const total = streams.reduce((sum, { bytes }) => sum + bytes, 0);
    this.#scannedMs = this.#clock.monotonicMs();
    this.add(total - before);
    // Just below the limit, every few appends would cause another scan.
    let excess = total > 0.75 * this.#bytesMax ? total - this.#bytesMax / 2 : 0;
    streams.sort((a, b) => Number(b.isIdle) - Number(a.isIdle) || b.bytes - a.bytes);
    const chosen: HotStream[] = [];
    for (const stream of streams) {
      if (excess <= 0) break;
      chosen.push(stream);
      excess -= stream.bytes;
    }
    return chosen;
  }

  async #hotStreams(): Promise<HotStream[]> {
    const prefix = streamKey('');
    const idleBeforeMs = this.#clock.wallMs() - idleMs;
    const streams: HotStream[] = [];
    let count = 0;
    for (const [key, stream] of this.#store.entries<StreamRecord>({ prefix })) {
      const bytes = stream.tail - hotStart(stream);
      const isIdle = stream.usedMs < idleBeforeMs;
      const isHot =
        bytes > 0 && (stream.forks === 0 || firstHotChunk(this.#store, stream) !== undefined);
      if (isHot) streams.push({ path: key.slice(prefix.length), bytes, isIdle });
      count += 1;
      if (count % streamsPerTurn === 0) await sleep(this.#clock, 0, this.#signal);
    }
    return streams;
  }
}
