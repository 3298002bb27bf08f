/**
 * Binds a node to the directory that it has locked, not to its path. An operator may move, delete or refill a data
 * directory while a forgotten process still runs its node, and the path then belongs to other data.
 *
 * Every operation on a path goes through `locate`, and every write is checked (written-files.ts), so a node that has lost its
 * directory neither changes the replacement nor acknowledges a write. The loss is permanent.
 */
import { realpathSync } from 'node:fs';
import { isAbsolute, join, relative, sep } from 'node:path';
import { sharedAcrossCopies } from '../proto/copies.js';
import { LogLogError } from '../proto/errors.js';
import { realPathOf } from './directories.js';
import { HeldPath } from './held-path.js';

/** The one file that a running node never replaces. It reveals a directory that was emptied and filled again. */
const anchorName = 'hard-state';

const openGuards = sharedAcrossCopies('directory guards', () => new Set<DirectoryGuard>());

/** `path`: the directory is no longer at this process's path. `files`: it is unusable under any path. */
export type LossKind = 'path' | 'files';

export class DirectoryGuard {
  /** Set together with `loss`. */
  lossKind: LossKind | undefined;
  /** As the caller spells it. */
  readonly #name: string;
  readonly #directory: HeldPath;
  #anchor: HeldPath | undefined;
  #loss: LogLogError | undefined;

  /** A symbolic link in the path may be redirected later. Throws if the directory does not exist. */
  constructor(directory: string) {
    this.#directory = new HeldPath(realpathSync.native(directory));
    this.#name = directory;
    openGuards.add(this);
  }

  /** Why the directory is lost, once `check` has found that. */
  get loss(): LogLogError | undefined {
    return this.#loss;
  }

  /** Identifies the contents for another guard, for as long as this one is open. */
  get contentsId(): string | undefined {
    return this.#anchor?.id;
  }

  /**
   * Call it once the node's files exist. Until then, only the directory itself is watched. Contents with another ID than
   * `expectedId` count as a loss.
   */
  watchContents(expectedId?: string): void {
    const { id } = (this.#anchor ??= new HeldPath(join(this.#directory.path, anchorName)));
    // The anchor of a replacement would hide the loss.
    if (!this.#directory.isAtPath() || id !== (expectedId ?? id)) this.#notePathLost();
  }

  /** For a node that has lost one of its files, or has found another node in its directory. */
  giveUp(reason: LogLogError): void {
    this.#loss ??= reason;
    this.lossKind ??= 'files';
  }

  /** Throws DISK_FAILED. It costs one `stat`. */
  check(): void {
    if (this.#loss === undefined && !(this.#anchor ?? this.#directory).isAtPath())
      this.#notePathLost();
    if (this.#loss !== undefined) throw this.#loss;
  }

  #notePathLost(): void {
    this.#loss ??= directoryLoss(this.#directory.path);
    this.lossKind ??= 'path';
  }

  /** For a path in the directory, that path without the links that lead to the directory. */
  realPathOf(path: string): string | undefined {
    const inner = innerPath(this.#name, path) ?? innerPath(this.#directory.path, path);
    return inner === undefined ? undefined : join(this.#directory.path, inner);
  }

  /** The path to use in place of one in the directory; undefined for any other. Throws as `check` does. */
  locate(path: string): string | undefined {
    return this.#locateInner(innerPath(this.#name, path)) ?? this.locateReal(path);
  }

  /** For a path without symbolic links. */
  locateReal(path: string): string | undefined {
    return this.#locateInner(innerPath(this.#directory.path, path));
  }

  #locateInner(inner: string | undefined): string | undefined {
    if (inner === undefined) return undefined;
    if (!openGuards.has(this)) throw new LogLogError('SHUTTING_DOWN', 'the node has stopped');
    this.check();
    return join(this.#directory.location, inner);
  }

  /** No operation on a located path may be in flight. */
  close(): void {
    openGuards.delete(this);
    this.#anchor?.close();
    this.#directory.close();
  }
}

/** Undefined for a path outside the directory. */
function innerPath(directory: string, path: string): string | undefined {
  const inner = relative(directory, path);
  return inner.split(sep)[0] === '..' || isAbsolute(inner) ? undefined : inner;
}

/** For the stores of state machines, which do not know whether they lie in a data directory. Throws DISK_FAILED. */
export function guardedPath(path: string): string {
  const real = realPathOf(path);
  for (const guard of openGuards) {
    const location = guard.locateReal(real);
    if (location !== undefined) return location;
  }
  return path;
}

export function directoryLoss(directory: string): LogLogError {
  const message =
    `data directory ${directory} was deleted or moved, or its files were replaced, while in use; ` +
    'put it back if its data is needed, and restart';
  return new LogLogError('DISK_FAILED', message);
}
