/** Tells an open file or directory from another one that later takes its path. */
import type { BigIntStats } from 'node:fs';
import { closeSync, fstatSync, openSync, statSync } from 'node:fs';
import { systemCodeOf } from './system-codes.js';

const absenceCodes: ReadonlySet<string> = new Set(['ENOENT', 'ENOTDIR', 'ESTALE']);

/** The device and inode of a descriptor, which the file system does not reuse while that is open. */
export class FileIdentity {
  /** Undefined if the file system cannot identify the file. Only the absence of a path is detected then. */
  #known: { readonly descriptor: number; readonly stats: BigIntStats } | undefined;

  /** `path` is where the descriptor has just been opened. */
  constructor(descriptor: number | undefined, path: string) {
    if (descriptor === undefined) return;
    const stats = unlessFailed(() => fstatSync(descriptor, { bigint: true }));
    if (stats !== undefined && isSame(stats, statOf(path))) this.#known = { descriptor, stats };
  }

  get id(): string | undefined {
    return this.#known && `${this.#known.stats.dev}-${this.#known.stats.ino}`;
  }

  /** True also if the path cannot be examined, because its next use reports that failure. */
  isAt(path: string): boolean {
    try {
      const named = statSync(path, { bigint: true });
      if (this.#known === undefined || isSame(named, this.#known.stats)) return true;
      // FUSE and overlay file systems may renumber an open file.
      const { descriptor } = this.#known;
      this.#known = { descriptor, stats: fstatSync(descriptor, { bigint: true }) };
      return isSame(named, this.#known.stats);
    } catch (error) {
      return !absenceCodes.has(systemCodeOf(error));
    }
  }
}

/** A file or directory that is held open for the sake of its identity. */
export class HeldPath {
  readonly path: string;
  /** On Linux, a path that leads to the held directory wherever that is moved. Elsewhere it equals `path`. */
  readonly location: string;
  /** Undefined if the path is absent or unreadable, or the platform cannot open a directory. */
  #descriptor: number | undefined;
  #identity: FileIdentity;

  constructor(path: string) {
    this.path = path;
    this.#descriptor = unlessFailed(() => openSync(path, 'r'));
    this.#identity = new FileIdentity(this.#descriptor, path);
    const link = `/proc/self/fd/${this.#descriptor}`;
    const hasLink =
      process.platform === 'linux' && this.id !== undefined && isSame(statOf(link), statOf(path));
    this.location = hasLink ? link : path;
  }

  get id(): string | undefined {
    return this.#identity.id;
  }

  isAtPath(): boolean {
    return this.#identity.isAt(this.path);
  }

  /** `location` must not be used afterward, because the descriptor's number is reused. */
  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
    this.#identity = new FileIdentity(undefined, this.path);
  }
}

function statOf(path: string): BigIntStats | undefined {
  return unlessFailed(() => statSync(path, { bigint: true }));
}

function unlessFailed<Value>(call: () => Value): Value | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}

function isSame(one: BigIntStats | undefined, other: BigIntStats | undefined): boolean {
  return one !== undefined && one.ino === other?.ino && one.dev === other.dev;
}
