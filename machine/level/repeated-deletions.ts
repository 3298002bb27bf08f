/**
 * Repeats the deletions that were written while a snapshot was open. LevelDB can move such a deletion below an older entry
 * of its key (shadowed-records.ts), and then drop it as obsolete, so that the key returns and a scan reports damage. A
 * second deletion, written when no snapshot is open, removes that entry.
 */
import type { Operation } from './level-batch.js';
import { operation } from './level-batch.js';

/** Further deletions are not repeated, which at worst causes a rebuild. */
const keysMax = 2 ** 18;

const batchKeysMax = 4096;

export class RepeatedDeletions {
  /** The last operation on each of these keys was a deletion. */
  readonly #keys = new Set<string>();
  readonly #hasSnapshots: () => boolean;

  constructor(hasSnapshots: () => boolean) {
    this.#hasSnapshots = hasSnapshots;
  }

  get isDue(): boolean {
    return this.#keys.size > 0 && !this.#hasSnapshots();
  }

  /** The due deletions come first, so that they do not undo a write of the same batch. */
  before(operations: readonly Operation[]): readonly Operation[] {
    if (!this.isDue) return operations;
    const deletions: Operation[] = [];
    for (const key of this.#keys)
      if (deletions.push(operation(key, undefined)) === batchKeysMax) break;
    return deletions.concat(operations);
  }

  /** Call with the result of `before`, once it is written. */
  record(operations: readonly Operation[]): void {
    const hasSnapshots = this.#hasSnapshots();
    if (!hasSnapshots && this.#keys.size === 0) return;
    for (const { type, key } of operations) {
      if (type === 'put' || !hasSnapshots) this.#keys.delete(key);
      else if (this.#keys.size < keysMax) this.#keys.add(key);
    }
  }
}
