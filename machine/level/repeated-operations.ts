/**
 * Repeats operations that were written while a snapshot was open. LevelDB can move those below an older entry of their key
 * (shadowed-records.ts). A repetition, written when no snapshot is open, removes that entry. Two kinds need it, because
 * the checksum in the index does not protect them:
 *
 * - A deletion can then be dropped as obsolete, so that the key returns and a scan reports damage.
 * - The location of a value in a file can be shadowed by another location of the same value.
 */
import type { Operation } from './level-batch.js';
import { isLocated } from './level-records.js';

/** Operations on further keys are not repeated, which at worst causes a rebuild. */
const keysMax = 2 ** 18;

const batchKeysMax = 4096;

export class RepeatedOperations {
  /** The last operation on each key. */
  readonly #pending = new Map<string, Operation>();
  readonly #hasSnapshots: () => boolean;

  constructor(hasSnapshots: () => boolean) {
    this.#hasSnapshots = hasSnapshots;
  }

  get isDue(): boolean {
    return this.#pending.size > 0 && !this.#hasSnapshots();
  }

  /** The due repetitions come first, so that they do not undo an operation of the same batch. */
  before(operations: Operation[]): Operation[] {
    if (!this.isDue) return operations;
    const repeated: Operation[] = [];
    for (const each of this.#pending.values()) if (repeated.push(each) === batchKeysMax) break;
    return repeated.concat(operations);
  }

  /** Call with the result of `before`, once it is written. */
  record(operations: readonly Operation[]): void {
    const hasSnapshots = this.#hasSnapshots();
    if (!hasSnapshots && this.#pending.size === 0) return;
    for (const each of operations) {
      this.#pending.delete(each.key);
      if (hasSnapshots && needsRepeating(each) && this.#pending.size < keysMax)
        this.#pending.set(each.key, each);
    }
  }

  clear(): void {
    this.#pending.clear();
  }
}

function needsRepeating(operation: Operation): boolean {
  return operation.type === 'del' || isLocated(operation.value);
}
