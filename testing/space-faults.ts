/**
 * Fails single writes of a MemoryDisk or MemoryStateDisk with ENOSPC, as a disk that is full for a moment does. On a
 * copy-on-write file system or under a quota, that can happen to any change, including an overwrite or a removal.
 *
 * A kind of write is an operation and a path with its numbers and keys replaced by `#`, such as
 * `overwrite /data/hard-state` or `create /data/log/#.index`. A new file is therefore covered without a change here.
 */

export type SpaceOperation =
  'create' | 'extend' | 'overwrite' | 'truncate' | 'rename' | 'remove' | 'makeDirectory';

export class SpaceFaults {
  /** Every kind that has failed so far. */
  readonly failed = new Set<string>();
  #pattern: RegExp | undefined;
  #spared = 0;
  /** The writes of each kind since `failOnce`. */
  readonly #counts = new Map<string, number>();

  /** From now on, each kind that matches fails once, after `spared` writes of that kind. Replaces an earlier call. */
  failOnce(pattern = /./, spared = 0): void {
    this.#pattern = pattern;
    this.#spared = spared;
    this.#counts.clear();
  }

  /** Cancels the failures that have not happened yet. */
  clear(): void {
    this.#pattern = undefined;
  }

  /** Called when a write begins. Returns whether it fails. */
  take(operation: SpaceOperation, path: string): boolean {
    if (this.#pattern === undefined) return false;
    const kind = `${operation} ${path.replaceAll(/[0-9a-f]{16,}/g, '#')}`;
    if (!this.#pattern.test(kind)) return false;
    const count = this.#counts.get(kind) ?? 0;
    this.#counts.set(kind, count + 1);
    if (count === this.#spared) this.failed.add(kind);
    return count === this.#spared;
  }
}
