/**
 * The interface to files. The real disk (system-disk.ts) implements it, and so does the disk of the tests,
 * which can fail, lose writes and be cut off at any operation.
 */
import type { DirectoryGuard } from '../../common/directory-guard.js';
import { isNoSpaceCode } from '../../common/system-codes.js';
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';

/** A failed operation on a file. A full disk passes by itself; every other failure stops the node. */
export class DiskError extends LogLogError {
  static {
    identifyAcrossCopies(this, 'DiskError');
  }

  /** EIO, ENOENT, … */
  readonly systemCode: string;
  readonly noSpace: boolean;

  constructor(
    systemCode: string,
    message: string,
    cause?: unknown,
    noSpace = isNoSpaceCode(systemCode),
  ) {
    super(noSpace ? 'RESOURCE_EXHAUSTED' : 'DISK_FAILED', message, { cause });
    this.systemCode = systemCode;
    this.noSpace = noSpace;
  }
}

/** A page of the system's cache, and a multiple of a sector: the unit of writes that go past it. */
export const blockBytes = 4096;

/**
 * `blocks` are written past the system's cache where the file system allows it (O_DIRECT). Their
 * positions and lengths are multiples of `blockBytes`.
 */
export type WriteUnit = 'bytes' | 'blocks';

export interface DiskFile {
  /** Reads until `into` is full or the file ends; returns the bytes read. */
  read(into: Buffer, position: number): Promise<number>;
  /**
   * Writes all of `parts`, one after the other. They survive a power cut once it resolves; until then
   * the buffers must not change.
   */
  write(parts: readonly Buffer[], position: number): Promise<void>;
  /** Sets the length; once resolved that survives a power cut. */
  truncate(length: number): Promise<void>;
  length(): Promise<number>;
  close(): Promise<void>;
}

export interface DirectoryLock {
  /** Why the lock does not exclude processes in other containers; undefined if it does. */
  readonly limitation?: string;
  /** Set by the real disk. It is closed with the lock. */
  readonly guard?: DirectoryGuard;
  /** Takes the parts of the lock that are missing, such as a deleted file. Throws DIRECTORY_IN_USE. */
  renew?(): void;
  release(): Promise<void>;
}

export interface Disk {
  /** Set on a disk that waits for space; see waiting-disk.ts. */
  readonly withoutWaiting?: Disk;
  /**
   * Opens a file for reading, or for writing too; `create` demands that it does not exist yet. A file
   * that is written in `blocks` is opened a second time to read it.
   */
  open(path: string, mode: 'read' | 'write' | 'create', unit?: WriteUnit): Promise<DiskFile>;
  /** Names in a directory, sorted; of a missing directory, none. */
  list(directory: string): Promise<string[]>;
  /**
   * Also creates its parents. `private` is for the top directory of data or a copy; see private-directory.ts. With `group`, new
   * directories deny access to users outside their group.
   */
  makeDirectory(directory: string, access?: 'private' | 'group'): Promise<void>;
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  /** Removes a directory with everything in it. */
  removeTree(directory: string): Promise<void>;
  /** Makes creations, renames and removals in the directory durable. */
  syncDirectory(directory: string): Promise<void>;
  /** Length of a file, or undefined if there is none. */
  lengthOf(path: string): Promise<number | undefined>;
  /** Free space on the file system of a directory; Infinity if that is unknown. */
  freeBytes(directory: string): Promise<number>;
  /** Locks the directory for this process. Throws DIRECTORY_IN_USE. The lock ends with the process. */
  lock(directory: string): Promise<DirectoryLock>;
}
