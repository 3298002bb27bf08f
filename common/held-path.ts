/** Detects whether an open file or directory is still at its path. */
import type { BigIntStats } from 'node:fs';
import { closeSync, fstatSync, openSync, readlinkSync, statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { systemCodeOf } from './system-codes.js';

const absenceCodes: ReadonlySet<string> = new Set(['ENOENT', 'ENOTDIR', 'ESTALE']);

/**
 * The `statfs` types of ext4, XFS, Btrfs and tmpfs, which only this kernel changes. On a network, FUSE or overlay file
 * system, a file can be replaced without a change to its link in /proc.
 */
const localFileSystems: ReadonlySet<number> = new Set([0xef53, 0x58465342, 0x9123683e, 0x01021994]);

/** The device and inode of an open file. The file system does not reuse the inode until the file is closed. */
export class FileIdentity {
  /** Undefined if the file system cannot identify the file. `isAt` then detects only a missing path. */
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

  /** Also true if `stat` fails for a reason other than a missing file: the next use of the path reports that error. */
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

/**
 * Returns a check that an open file is at a path, which avoids a `stat` of the file: with Linux's multigrain timestamps,
 * a `stat` makes the next write update the inode. False is inconclusive, and calls for `FileIdentity.isAt`.
 *
 * The file's link in /proc changes when the file is deleted or any part of its path is renamed. A mount over part of the
 * path leaves the link unchanged, so the parent directory is compared too. A bind mount over the file itself is not detected.
 */
export function fastPathCheck(descriptor: number, openedAt: string): (path: string) => boolean {
  const link = `/proc/self/fd/${descriptor}`;
  const target = (): string | undefined => unlessFailed(() => readlinkSync(link));
  const isSupported =
    process.platform === 'linux' &&
    target() === openedAt &&
    localFileSystems.has(unlessFailed(() => statfsSync(link).type) ?? 0);
  if (!isSupported) return () => false;
  const parent = statOf(dirname(openedAt));
  return (path) => target() === path && isSame(parent, statOf(dirname(path)));
}

/** A file or directory that is held open, so that its inode cannot be reused. */
export class HeldPath {
  readonly path: string;
  /** On Linux, a path that leads to the held directory even after a move. Elsewhere it equals `path`. */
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

export function unlessFailed<Value>(call: () => Value): Value | undefined {
  try {
    return call();
  } catch {
    return undefined;
  }
}

function isSame(one: BigIntStats | undefined, other: BigIntStats | undefined): boolean {
  return one !== undefined && one.ino === other?.ino && one.dev === other.dev;
}
