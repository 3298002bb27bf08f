/**
 * The usage of clients with limits, in memory that the threads of a node share.
 *
 * A client has one of the `probesMax` slots that follow its hash. A slot without connections, streams or debt equals an
 * unused one, so any client may take it, and nothing needs to be freed.
 */
import { createHash } from 'node:crypto';
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { Counters, WithCounters } from './client-usage.js';

const slotCount = 2 ** 16;
const probesMax = 64;

/** The key, followed by the fields of `Counters`. */
const slotLength = 5;
const lockBytes = 8;

/** The system allocates only the pages that are written. */
export function createUsageMemory(slots = slotCount): SharedArrayBuffer {
  return new SharedArrayBuffer(lockBytes + slots * slotLength * Float64Array.BYTES_PER_ELEMENT);
}

export class SharedUsage {
  readonly #lock: Int32Array;
  readonly #cells: Float64Array;
  readonly #clock: Clock;

  /** The monotonic clocks of all threads must agree. */
  constructor(memory: SharedArrayBuffer, clock: Clock) {
    this.#lock = new Int32Array(memory, 0, 1);
    this.#cells = new Float64Array(memory, lockBytes);
    this.#clock = clock;
  }

  /** All threads that pass the same name share the counters. Using them throws RESOURCE_EXHAUSTED if no slot is free. */
  countersOf(name: string): WithCounters {
    const key = 1 + createHash('sha256').update(name).digest().readUIntBE(0, 6);
    return (use) => {
      while (Atomics.compareExchange(this.#lock, 0, 0, 1) !== 0) Atomics.wait(this.#lock, 0, 1);
      try {
        const at = this.#slotOf(key);
        const counters = this.#read(at);
        const result = use(counters);
        const { connections, streams, bytesPaidMs, appendsPaidMs } = counters;
        this.#cells.set([key, connections, streams, bytesPaidMs, appendsPaidMs], at);
        return result;
      } finally {
        Atomics.store(this.#lock, 0, 0);
        Atomics.notify(this.#lock, 0, 1);
      }
    };
  }

  /** The index of the slot's first cell. */
  #slotOf(key: number): number {
    const cellOf = (probe: number): number => ((key + probe) * slotLength) % this.#cells.length;
    for (let probe = 0; probe < probesMax; probe += 1)
      if (this.#cells[cellOf(probe)] === key) return cellOf(probe);
    for (let probe = 0; probe < probesMax; probe += 1)
      if (this.#isIdle(this.#read(cellOf(probe)))) return cellOf(probe);
    const message = 'too many clients with limits are using this node; retry on another node';
    throw new LogLogError('RESOURCE_EXHAUSTED', message);
  }

  #isIdle({ connections, streams, bytesPaidMs, appendsPaidMs }: Counters): boolean {
    const paidMs = Math.max(bytesPaidMs, appendsPaidMs);
    return connections === 0 && streams === 0 && paidMs <= this.#clock.monotonicMs();
  }

  #read(at: number): Counters {
    const cells = this.#cells;
    return {
      connections: cells[at + 1] ?? 0,
      streams: cells[at + 2] ?? 0,
      bytesPaidMs: cells[at + 3] ?? 0,
      appendsPaidMs: cells[at + 4] ?? 0,
    };
  }
}
