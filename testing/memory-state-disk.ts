/** Keeps the state of a machine while its process ends and begins again. */
import { crc32 } from 'node:zlib';
import type { Clock } from '../common/clock.js';
import type { IndexEntry } from '../machine/index/index-entry.js';
import { absent, indexEntry } from '../machine/index/index-entry.js';
import { KeyIndex } from '../machine/index/key-index.js';
import { encoded } from '../machine/store/decoded-values.js';
import type { Change, DiskSnapshot, StateDisk, StoredValue } from '../machine/store/state-disk.js';
import type { StateMetadata } from '../machine/store/state-store.js';
import { initialMetadata } from '../machine/store/state-store.js';
import { StoreDamaged } from '../machine/failures.js';
import { assert } from '../proto/errors.js';
import type { SpaceOperation } from './space-faults.js';
import { SpaceFaults } from './space-faults.js';

const delayMs = 5;

export class MemoryStateDisk implements StateDisk {
  applied: number;
  metadata: StateMetadata;
  index: KeyIndex = new KeyIndex();
  damage: StoreDamaged | undefined;
  /**
   * Single writes that fail with ENOSPC, also in the next process. The kinds are `extend state`, `extend restored-state`
   * for the writes of a rebuild, and `remove state`.
   */
  spaceFaults: SpaceFaults;
  /** The clock of the process that uses the disk. Nothing is written after that process has ended. */
  readonly #clock: Clock;
  readonly #values: Map<string, StoredValue>;
  #isCorrupt: boolean;

  constructor(clock: Clock, before?: MemoryStateDisk) {
    this.#clock = clock;
    this.applied = before?.applied ?? 0;
    this.spaceFaults = before?.spaceFaults ?? new SpaceFaults();
    this.#isCorrupt = before !== undefined && before.#isCorrupt;
    this.metadata = before?.metadata ?? initialMetadata;
    this.#values = new Map(before === undefined ? [] : before.#values);
    for (const [key, value] of this.#values) this.index.load(key, entryOf(key, value));
  }

  /** The next read finds the disk damaged, as does every later one until it is cleared. */
  corrupt(): void {
    this.#isCorrupt = true;
  }

  keys(): Iterable<string> {
    return this.#values.keys();
  }

  read(key: string): StoredValue | undefined {
    return this.#verified(key, this.#values.get(key), this.index.entryOf(key));
  }

  snapshot(): DiskSnapshot {
    const values = new Map(this.#values);
    return {
      read: (key, entry) => this.#verified(key, values.get(key), entry),
      close: () => values.clear(),
    };
  }

  async write(changes: readonly Change[], applied: number, metadata: StateMetadata): Promise<void> {
    await this.#wait();
    this.#checkSpace('extend', this.applied === 0 ? 'restored-state' : 'state');
    for (const [key, given] of changes) {
      const value = given === undefined ? undefined : encoded(given);
      this.index.record(key, entryOf(key, value));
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
    this.#checkSpace('remove', 'state');
    this.#values.clear();
    this.index = new KeyIndex();
    this.#isCorrupt = false;
    this.damage = undefined;
  }

  async close(): Promise<void> {
    await this.#wait();
  }

  #checkSpace(operation: SpaceOperation, path: string): void {
    if (!this.spaceFaults.take(operation, path)) return;
    const error = new Error(`ENOSPC: no space left on device, write '${path}'`);
    throw Object.assign(error, { code: 'ENOSPC', syscall: 'write' });
  }

  /** Only `corrupt` damages this disk, so any other mismatch is a fault of the index. */
  #verified(
    key: string,
    value: StoredValue | undefined,
    entry: IndexEntry,
  ): StoredValue | undefined {
    assert(entry === entryOf(key, value), 'the index describes the value on disk');
    if (!this.#isCorrupt) return value;
    throw (this.damage ??= new StoreDamaged('a value does not match its checksum'));
  }

  #wait(): Promise<void> {
    return new Promise((resolve) => this.#clock.after(delayMs, resolve));
  }
}

function entryOf(key: string, value: StoredValue | undefined): IndexEntry {
  return value === undefined ? absent : indexEntry(crc32(value), key.length + value.length);
}
