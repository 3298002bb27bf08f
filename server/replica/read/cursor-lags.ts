/**
 * Measures the lag of the committed cursors, for clients and metrics. The time of a cursor's first unread entry is read
 * once per position. If that entry is trimmed, or is not read in time, a later time gives a lower bound of its age.
 */
import { withinLimits } from '../../../common/call-scope.js';
import type { Clock } from '../../../common/clock.js';
import type { Batch } from '../../../proto/batch.js';
import type { CursorLag } from '../../../proto/cursor-lag.js';
import { firstEntryTime, lagOf } from '../../../proto/cursor-lag.js';
import { cursorsMax } from '../../../proto/limits.js';
import type { CursorPosition } from '../../../proto/service.js';
import { batchesOf } from '../../log/recent.js';
import type { History } from '../archiving/history.js';
import type { Store } from '../store.js';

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

  constructor(parts: CursorLagsParts) {
    this.#parts = parts;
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
      return { name, offset, ...lagOf(offset, dataEnd, timeMs, nowMs()) };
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
