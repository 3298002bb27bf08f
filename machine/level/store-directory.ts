/**
 * The directory of an open store. LevelDB creates and deletes files by path, in a background thread, and would destroy
 * another store that was moved to that path. On Linux, it therefore gets a path that stays with the directory.
 */
import { once } from 'node:events';
import type { Server } from 'node:net';
import { createServer } from 'node:net';
import { canonicalPath } from '../../common/directories.js';
import { guardedPath } from '../../common/directory-guard.js';
import { watchNewFiles } from '../../common/file-owner.js';
import { HeldPath } from '../../common/held-path.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { LogLogError } from '../../proto/errors.js';
import { createDirectory } from './level-space.js';

export const inUseRemedy =
  'close the replica that has it open, or give each replica its own directory';

export class StoreDirectory {
  /** For messages. */
  readonly name: string;
  /** For all access to files. */
  readonly location: string;
  readonly #held: HeldPath;
  readonly #lock: Server | undefined;
  readonly #stopWatching: () => void;

  /** Creates the directory if necessary. Throws DIRECTORY_IN_USE, and DISK_FAILED in a data directory that is lost. */
  static async open(name: string): Promise<StoreDirectory> {
    await createDirectory(guardedPath(name));
    const held = new HeldPath(await canonicalPath(name));
    try {
      // The data directory may have been replaced since the first check.
      guardedPath(name);
      return new StoreDirectory(name, held, await lockInProcess(name, held));
    } catch (error) {
      held.close();
      throw error;
    }
  }

  private constructor(name: string, held: HeldPath, lock: Server | undefined) {
    this.name = name;
    this.location = lock === undefined ? held.path : held.location;
    this.#held = held;
    this.#lock = lock;
    this.#stopWatching = watchNewFiles(this.location, 'LOCK');
  }

  get isInPlace(): boolean {
    return this.#held.isAtPath();
  }

  /** Call it before changing files. Throws DISK_FAILED if `location` may lead to another directory. */
  checkLocation(): void {
    if (this.location === this.#held.path && !this.isInPlace) throw this.replaced();
  }

  replaced(): LogLogError {
    const message = `the store in ${this.name} was moved or replaced while in use; restart`;
    return new LogLogError('DISK_FAILED', message);
  }

  /** Makes the message of an error of LevelDB or the file system name the directory as the user knows it. */
  renameIn(error: unknown): void {
    if (this.location === this.#held.path || Object(error) !== error) return;
    const { message, cause } = error as Error;
    const renamed = String(message).replaceAll(
      new RegExp(`${this.location}\\b`, 'g'),
      () => this.name,
    );
    if (renamed !== String(message)) Reflect.set(error as Error, 'message', renamed);
    this.renameIn(cause);
  }

  /** The database must be closed. */
  async close(): Promise<void> {
    this.#stopWatching();
    if (this.#lock?.listening === true) await once(this.#lock.close(), 'close');
    this.#held.close();
  }
}

/**
 * Within a process, LevelDB detects a second opening only by its path, and each held directory has another. An abstract
 * socket takes over that task. Undefined if the store must use its ordinary path.
 */
async function lockInProcess(name: string, held: HeldPath): Promise<Server | undefined> {
  if (held.location === held.path) return undefined;
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen({ path: `\0loglog-store-${held.id}`, exclusive: true }), 'listening');
  } catch (error) {
    if (systemCodeOf(error) !== 'EADDRINUSE') return undefined;
    throw new LogLogError(
      'DIRECTORY_IN_USE',
      `state in ${name} cannot be opened: it is in use; ${inUseRemedy}`,
    );
  }
  // A failed accept, for example with EMFILE, does not affect the lock.
  return server.on('error', () => undefined).unref();
}
