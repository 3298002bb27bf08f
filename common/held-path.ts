/** A file or directory that is held open, so that it can be told from another one that later takes its path. */
import type { BigIntStats } from 'node:fs';
import { closeSync, fstatSync, openSync, statSync } from 'node:fs';
import { systemCodeOf } from './system-codes.js';

const absenceCodes: ReadonlySet<string> = new Set(['ENOENT', 'ENOTDIR', 'ESTALE']);

export class HeldPath {
  readonly path: string;
  /** On Linux, a path that leads to the held directory wherever that is moved. Elsewhere it equals `path`. */
  readonly location: string;
  /** Undefined if the file system cannot identify the file. Only the absence of the path is detected then. */
  #held: { readonly descriptor: number; stats: BigIntStats } | undefined;

  constructor(path: string) {
    this.path = path;
    this.#held = hold(path);
    const link = `/proc/self/fd/${this.#held?.descriptor}`;
    const hasLink = process.platform === 'linux' && isSame(statOf(link), this.#held?.stats);
    this.location = hasLink ? link : path;
  }

  /** Device and inode. The open descriptor keeps the file system from reusing them. */
  get id(): string | undefined {
    return this.#held && `${this.#held.stats.dev}-${this.#held.stats.ino}`;
  }

  /** True also if the path cannot be examined, because its next use reports that failure. */
  isAtPath(): boolean {
    const held = this.#held;
    try {
      const named = statSync(this.path, { bigint: true });
      if (held === undefined || isSame(named, held.stats)) return true;
      // FUSE and overlay file systems may renumber an open file.
      held.stats = fstatSync(held.descriptor, { bigint: true });
      return isSame(named, held.stats);
    } catch (error) {
      return !absenceCodes.has(systemCodeOf(error));
    }
  }

  /** `location` must not be used afterward, because the descriptor's number is reused. */
  close(): void {
    if (this.#held !== undefined) closeSync(this.#held.descriptor);
    this.#held = undefined;
  }
}

function hold(path: string): { descriptor: number; stats: BigIntStats } | undefined {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(path, 'r');
    const stats = fstatSync(descriptor, { bigint: true });
    if (isSame(stats, statOf(path))) return { descriptor, stats };
  } catch {
    // The path is absent or unreadable, or the platform cannot open a directory.
  }
  if (descriptor !== undefined) closeSync(descriptor);
  return undefined;
}

function statOf(path: string): BigIntStats | undefined {
  try {
    return statSync(path, { bigint: true });
  } catch {
    return undefined;
  }
}

function isSame(one: BigIntStats | undefined, other: BigIntStats | undefined): boolean {
  return one !== undefined && one.ino === other?.ino && one.dev === other.dev;
}
