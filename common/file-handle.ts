/**
 * File handles that also work under Yarn's Plug'n'Play, which replaces much of `node:fs/promises`:
 *
 * - Its handles throw from `sync` and `datasync`.
 * - Their `writev` makes one system call per buffer, and continues with the next buffer after a short write, so that the
 *   count it returns is not that of a prefix.
 * - Its `writeFile` accepts no iterable.
 *
 * The descriptors are real, and Yarn does not replace the functions of `node:fs` that make those calls. A thread that
 * avoids a busy thread pool uses descriptors too, because a handle cannot be opened synchronously.
 */
import * as fs from 'node:fs';
import { open } from 'node:fs/promises';
import { promisify } from 'node:util';
import { creationMode } from './creation-mode.js';
import { assignOwner } from './file-owner.js';
import type { FileOperation } from './thread-pool.js';
import { avoidsBusyPool, runFileOperation, runWrite } from './thread-pool.js';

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

export async function openHandle(
  path: string,
  flags: string | number,
  modeMax = 0o666,
): Promise<FileHandle> {
  const creates =
    typeof flags === 'string' ? !flags.startsWith('r') : (flags & fs.constants.O_CREAT) !== 0;
  const mode = creates ? await creationMode(path, modeMax) : undefined;
  const handle = await (avoidsBusyPool() ? openDescriptor : openPooled)(path, flags, mode);
  if (creates) assignOwner(path);
  return handle;
}

async function openPooled(
  path: string,
  flags: string | number,
  mode?: number,
): Promise<FileHandle> {
  const handle: FileHandle = await open(path, flags, mode);
  // The class of Node.js's handles is not exported. Unlike Yarn's, they emit events, but on Node.js 20 they are no EventEmitter.
  return Reflect.has(handle, 'once') ? handle : new Descriptor(handle.fd, () => handle.close());
}

async function openDescriptor(
  path: string,
  flags: string | number,
  mode?: number,
): Promise<FileHandle> {
  const fd = await runFileOperation({
    pooled: () => promisify(fs.open)(path, flags, mode),
    direct: () => fs.openSync(path, flags, mode),
  });
  return new Descriptor(fd, () =>
    runFileOperation({ pooled: () => promisify(fs.close)(fd), direct: () => fs.closeSync(fd) }),
  );
}

/** Creates or replaces a file, and syncs its content but not its directory. */
export async function writeSyncedFile(
  path: string,
  pieces: Iterable<Buffer> | AsyncIterable<Buffer>,
  modeMax?: number,
): Promise<void> {
  const handle = await openHandle(path, 'w', modeMax);
  try {
    let position = 0;
    for await (const piece of pieces) {
      await writeAll(handle, [piece], position);
      position += piece.length;
    }
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** A write may stop early, as on a full disk. Only the next one reports the error. */
export async function writeAll(
  handle: FileHandle,
  parts: readonly Buffer[],
  position: number,
): Promise<void> {
  const bytes = parts.reduce((sum, { length }) => sum + length, 0);
  for (let done = 0; done < bytes;) {
    const rest = done === 0 ? parts : [Buffer.concat(parts).subarray(done)];
    done += (await handle.writev(rest, position + done)).bytesWritten;
  }
}

class Descriptor implements FileHandle {
  readonly fd: number;
  readonly #release: () => Promise<void>;
  /** The descriptor must stay open for the calls in progress, or they could reach a file that has reused its number. */
  readonly #calls = new Set<Promise<unknown>>();
  #closing: Promise<void> | undefined;

  constructor(fd: number, release: () => Promise<void>) {
    this.fd = fd;
    this.#release = release;
  }

  read(into: Buffer, offset: number, length: number, at: number): Promise<{ bytesRead: number }> {
    return this.#call({
      pooled: () => promisify(fs.read)(this.fd, into, offset, length, at),
      direct: () => ({ bytesRead: fs.readSync(this.fd, into, offset, length, at) }),
    });
  }

  writev(buffers: readonly Buffer[], at: number): Promise<{ bytesWritten: number }> {
    const operation = {
      pooled: () => promisify(fs.writev)(this.fd, buffers, at),
      direct: () => ({ bytesWritten: fs.writevSync(this.fd, buffers, at) }),
    };
    return this.#call(
      operation,
      buffers.reduce((sum, { length }) => sum + length, 0),
    );
  }

  sync(): Promise<void> {
    return this.#call({
      pooled: () => promisify(fs.fsync)(this.fd),
      direct: () => fs.fsyncSync(this.fd),
    });
  }

  datasync(): Promise<void> {
    return this.#call({
      pooled: () => promisify(fs.fdatasync)(this.fd),
      direct: () => fs.fdatasyncSync(this.fd),
    });
  }

  truncate(length: number): Promise<void> {
    return this.#call({
      pooled: () => promisify(fs.ftruncate)(this.fd, length),
      direct: () => fs.ftruncateSync(this.fd, length),
    });
  }

  stat(): Promise<{ size: number }> {
    return this.#call({
      pooled: () => promisify(fs.fstat)(this.fd),
      direct: () => fs.fstatSync(this.fd),
    });
  }

  close(): Promise<void> {
    return (this.#closing ??= Promise.allSettled(this.#calls).then(this.#release));
  }

  async #call<Result>(operation: FileOperation<Result>, writtenBytes?: number): Promise<Result> {
    if (this.#closing !== undefined)
      throw Object.assign(new Error('file closed'), { code: 'EBADF' });
    const call =
      writtenBytes === undefined ? runFileOperation(operation) : runWrite(operation, writtenBytes);
    this.#calls.add(call);
    try {
      return await call;
    } finally {
      this.#calls.delete(call);
    }
  }
}
