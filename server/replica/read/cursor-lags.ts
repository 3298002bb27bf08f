/**
 * Measures the lag of the committed cursors, for clients and metrics. The time of a cursor's first unread entry is read
 * once per position. If that entry is trimmed, or is not read in time, a later time gives a lower bound of its age.
 * So does the time of its arrival, if its timestamp was in the future.
 */
import { withinLimits } from '../../../common/call-scope.js';
import type { Clock } from '../../../common/clock.js';
import type { Batch } from '../../../proto/batch.js';
import type { CursorLag } from '../../../proto/cursor-lag.js';
import { firstEntryTime, lagOf } from '../../../proto/cursor-lag.js';
import { cursorsMax } from '../../../proto/limits.js';
import type { CursorPosition } from '../../../proto/service.js';
import { coversGap } from '../../../proto/space.js';
import { batchesOf } from '../../log/recent.js';
import type { History } from '../archiving/history.js';
import type { Store } from '../store.js';
import { ArrivalTimes } from './arrival-times.js';

/** How long a caller waits for the disk or the archive. The reads continue for the next caller. */
const waitMsMax = 1000;

/** Lookups of earlier positions accumulate while a read hangs. */
const lookupsMax = 2 * cursorsMax;

export interface CursorLagsParts {
  readonly clock: Clock;
  /** The time by the clocks of the cluster, like that of an entry. */
  readonly nowMs: () => number;
  readonly store: Store;
  readonly history: History;
}

interface Lookup {
  readonly settled: Promise<void>;
  timeMs?: number;
}

export class CursorLags {
  readonly #parts: CursorLagsParts;
  /** By position. A lookup is dropped when it has failed, or when no cursor has its position any more. */
  readonly #lookups = new Map<number, Lookup>();
  /** The last lookup in each queue. There are two, so that an outage of the archive does not delay local reads. */
  readonly #queues = { local: Promise.resolve(), cold: Promise.resolve() };
  readonly #arrivals = new ArrivalTimes();

  constructor(parts: CursorLagsParts) {
    this.#parts = parts;
  }

  /** Call it every second. */
  tick(): void {
    const { clock, store, nowMs } = this.#parts;
    const { dataEnd, lastTimeMs } = store.committed;
    if (lastTimeMs > nowMs()) this.#arrivals.note(dataEnd, clock.monotonicMs());
  }

  /**
   * Returns the offset before which a cursor has missed entries that were removed. If the archive does not say in time
   * where they ended, that is the start of the log. Never rejects.
   */
  async missedBefore(cursors: readonly CursorPosition[]): Promise<number> {
    const { clock, store, history } = this.#parts;
    const { firstOffset } = history;
    if (cursors.every(({ offset }) => offset >= firstOffset)) return 0;
    const { space } = store.committed;
    const gapFrom = space && coversGap(space, space.from, firstOffset) ? space.from : firstOffset;
    const dataEnd = await withinLimits(clock, 'the lookup', { timeoutMs: waitMsMax }, () =>
      history.dataEndAt(firstOffset),
    ).catch(() => firstOffset);
    return Math.min(dataEnd, gapFrom);
  }

  /** Never rejects. */
  async measure(cursors: readonly CursorPosition[]): Promise<(CursorPosition & CursorLag)[]> {
    const { clock, store, nowMs } = this.#parts;
    const { dataEnd, lastTimeMs } = store.committed;
    const positions = new Set(store.committed.cursors.values());
    for (const [offset, { timeMs }] of this.#lookups)
      if (timeMs !== undefined && !positions.has(offset)) this.#lookups.delete(offset);
    const lookups = cursors.map(({ offset }) =>
      offset < dataEnd ? this.#lookUp(offset) : undefined,
    );
    const settled = Promise.all(lookups.flatMap((lookup) => lookup?.settled ?? []));
    await withinLimits(clock, 'the lookup', { timeoutMs: waitMsMax }, () => settled).catch(
      () => {},
    );
    const { origin } = store.log;
    return cursors.map(({ name, offset }, index) => {
      const timeMs =
        lookups[index]?.timeMs ?? (offset < origin.offset ? origin.timeMs : lastTimeMs);
      const ageMs = Math.max(nowMs() - timeMs, this.#arrivals.ageMs(offset, clock.monotonicMs()));
      return { name, offset, ...lagOf(offset, dataEnd, ageMs) };
    });
  }

  #lookUp(offset: number): Lookup | undefined {
    const known = this.#lookups.get(offset);
    if (known !== undefined || this.#lookups.size >= lookupsMax) return known;
    const queue = offset < this.#parts.store.log.firstOffset ? 'cold' : 'local';
    const settled = this.#queues[queue].then(async () => {
      const timeMs = await this.#timeAfter(offset).catch(() => undefined);
      if (timeMs === undefined) this.#lookups.delete(offset);
      else lookup.timeMs = timeMs;
    });
    const lookup: Lookup = { settled };
    this.#queues[queue] = settled;
    this.#lookups.set(offset, lookup);
    return lookup;
  }

  async #timeAfter(position: number): Promise<number | undefined> {
    const { store, history } = this.#parts;
    const { firstOffset } = history;
    const hasMissed = position < firstOffset && position < (await history.dataEndAt(firstOffset));
    if (hasMissed && firstOffset === store.log.firstOffset) return store.log.origin.timeMs;
    const read = async (offset: number, limit: number): Promise<Batch[]> =>
      offset < store.readableOffset
        ? [...batchesOf(await history.read(offset, limit, store.readableOffset))]
        : [];
    return firstEntryTime(Math.max(position, firstOffset), read);
  }
}
