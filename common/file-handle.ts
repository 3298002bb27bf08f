/**
 * File handles that also work under Yarn's Plug'n'Play, which replaces much of `node:fs/promises`:
 *
 * - Its handles throw from `sync` and `datasync`.
 * - Their `writev` makes one system call per buffer, and continues with the next buffer after a short write, so that the
 *   count it returns is not that of a prefix.
 * - Its `writeFile` accepts no iterable.
 *
 * The descriptors are real, and Yarn does not replace the functions of `node:fs` that are used on them here.
 */
import { fdatasync, fsync, writev } from 'node:fs';
import { open } from 'node:fs/promises';
import { promisify } from 'node:util';

/** The part of Node.js's `FileHandle` that is safe to use. */
export interface FileHandle {
  readonly fd: number;
  read(into: Buffer, offset: number, length: number, at: number): Promise<{ bytesRead: number }>;
  writev(buffers: readonly Buffer[], at: number): Promise<{ bytesWritten: number }>;
  sync(): Promise<void>;
  datasync(): Promise<void>;
  truncate(length: number): Promise<void>;
  stat(): Promise<{ size: number }>;
  /** Waits for the calls in progress. */
  close(): Promise<void>;
}

export async function openHandle(path: string, flags: string | number): Promise<FileHandle> {
  const handle: FileHandle = await open(path, flags);
  // The class of Node.js's handles is not exported. Unlike Yarn's, they emit events, but on Node.js 20 they are no EventEmitter.
  return Reflect.has(handle, 'once') ? handle : new CompletedHandle(handle);
}

/** Creates or replaces a file, and syncs its content but not its directory. */
export async function writeSyncedFile(
  path: string,
  pieces: Iterable<Buffer> | AsyncIterable<Buffer>,
): Promise<void> {
  const handle = await openHandle(path, 'w');
  try {
    let position = 0;
    for await (const piece of pieces) {
      // A write may stop early. Only the next one reports the error.
      for (let done = 0; done < piece.length;) {
        done += (await handle.writev([piece.subarray(done)], position + done)).bytesWritten;
      }
      position += piece.length;
    }
    await handle.sync();
  } finally {
    await handle.close();
  }
}

class CompletedHandle implements FileHandle {
  readonly #handle: FileHandle;
  /** Calls that the handle does not know of. It must stay open for them, or they could reach a reused descriptor. */
  readonly #calls = new Set<Promise<unknown>>();
  #isClosing = false;

  constructor(handle: FileHandle) {
    this.#handle = handle;
  }

  get fd(): number {
    return this.#handle.fd;
  }

  read(into: Buffer, offset: number, length: number, at: number): Promise<{ bytesRead: number }> {
    return this.#handle.read(into, offset, length, at);
  }

  writev(buffers: readonly Buffer[], at: number): Promise<{ bytesWritten: number }> {
    return this.#withDescriptor((fd) => promisify(writev)(fd, buffers, at));
  }

  sync(): Promise<void> {
    return this.#withDescriptor(promisify(fsync));
  }

  datasync(): Promise<void> {
    return this.#withDescriptor(promisify(fdatasync));
  }

  truncate(length: number): Promise<void> {
    return this.#handle.truncate(length);
  }

  stat(): Promise<{ size: number }> {
    return this.#handle.stat();
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    await Promise.allSettled(this.#calls);
    await this.#handle.close();
  }

  async #withDescriptor<T>(start: (fd: number) => Promise<T>): Promise<T> {
    if (this.#isClosing) throw Object.assign(new Error('file closed'), { code: 'EBADF' });
    const call = start(this.#handle.fd);
    this.#calls.add(call);
    try {
      return await call;
    } finally {
      this.#calls.delete(call);
    }
  }
}
