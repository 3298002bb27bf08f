/** Keeps the state of a machine while its process ends and begins again. */
import type { Clock } from '../common/clock.js';
import type { DiskSnapshot, StateDisk, StoredValue } from '../machine/state-disk.js';
import type { StateMetadata } from '../machine/state-store.js';
import { initialMetadata } from '../machine/state-store.js';

const delayMs = 5;

export class MemoryStateDisk implements StateDisk {
  applied: number;
  metadata: StateMetadata;
  /** Of the process that uses it: when that has ended, nothing is written any more. */
  readonly #clock: Clock;
  readonly #values: Map<string, StoredValue>;

  constructor(clock: Clock, before?: MemoryStateDisk) {
    this.#clock = clock;
    this.applied = before?.applied ?? 0;
    this.metadata = before?.metadata ?? initialMetadata;
    this.#values = new Map(before === undefined ? [] : before.#values);
  }

  async *keys(): AsyncGenerator<readonly string[], void> {
    yield [...this.#values.keys()];
  }

  read(key: string): StoredValue | undefined {
    return this.#values.get(key);
  }

  snapshot(): DiskSnapshot {
    const values = new Map(this.#values);
    return { read: (key) => values.get(key), close: () => values.clear() };
  }

  async write(
    changes: readonly (readonly [key: string, value: StoredValue | undefined])[],
    applied: number,
    metadata: StateMetadata,
  ): Promise<void> {
    await this.#wait();
    for (const [key, value] of changes) {
      if (value === undefined) this.#values.delete(key);
      else this.#values.set(key, value);
    }
    this.applied = applied;
    this.metadata = metadata;
  }

  async clear(): Promise<void> {
    // A process may end between the two.
    this.applied = 0;
    await this.#wait();
    this.#values.clear();
  }

  async close(): Promise<void> {
    await this.#wait();
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => this.#clock.after(delayMs, resolve));
  }
}
