/**
 * Tracks the files of a data directory that are open for writing. If another program deletes, moves or replaces one,
 * writes to it still succeed but are missing at the next start, so they must not be acknowledged.
 */
import { sep } from 'node:path';
import type { DirectoryGuard } from '../../common/directory-guard.js';
import { fastPathCheck, FileIdentity } from '../../common/held-path.js';
import { LogLogError } from '../../proto/errors.js';

export interface WrittenFile {
  /** Must be called for each write, after that has begun. Throws DISK_FAILED if the file is no longer at its path. */
  check(): void;
  /** Must be called before the descriptor is closed. */
  forget(): void;
}

interface Entry {
  /** The real path. Undefined while the node itself is renaming the file, and after it has removed it. */
  path: string | undefined;
}

export class WrittenFiles {
  readonly #guard: DirectoryGuard;
  readonly #entries = new Set<Entry>();

  constructor(guard: DirectoryGuard) {
    this.#guard = guard;
  }

  add(given: string, descriptor: number): WrittenFile {
    const guard = this.#guard;
    const entry: Entry = { path: guard.realPathOf(given) };
    const isSurelyAt = fastPathCheck(descriptor, entry.path ?? given);
    const identity = new FileIdentity(descriptor, entry.path ?? given);
    const isAt = (path: string): boolean => isSurelyAt(path) || identity.isAt(path);
    this.#entries.add(entry);
    return {
      check() {
        if (guard.loss === undefined && entry.path !== undefined && isAt(entry.path)) return;
        guard.check();
        if (entry.path === undefined) return;
        const message = `${given} was deleted, moved or replaced while in use; put it back, or restore the data, and restart`;
        guard.giveUp(new LogLogError('DISK_FAILED', message));
        guard.check();
      },
      forget: () => void this.#entries.delete(entry),
    };
  }

  /** Runs a rename, or a removal if `to` is undefined, that the node itself makes, and updates the tracked paths. */
  async change(
    from: string,
    to: string | undefined,
    operation: () => Promise<void>,
  ): Promise<void> {
    const [source, target] = [from, to].map((path) => path && this.#guard.realPathOf(path));
    const affected = [...this.#entries].flatMap((entry) => {
      const { path } = entry;
      const isMoved =
        path !== undefined && source !== undefined && `${path}${sep}`.startsWith(`${source}${sep}`);
      if (path === undefined || (!isMoved && path !== target)) return [];
      entry.path = undefined;
      return {
        entry,
        path,
        next: isMoved && target ? target + path.slice(source.length) : undefined,
      };
    });
    try {
      await operation();
      for (const { entry, next } of affected) entry.path = next;
    } catch (error) {
      // A failed rename changes nothing, but a failed removal may have deleted some files.
      if (to !== undefined) for (const { entry, path } of affected) entry.path = path;
      throw error;
    }
  }
}
