/**
 * Large buffers that are freed at once, instead of by a garbage collection. Otherwise V8 marks the whole heap after every
 * 25 MB or so of them.
 *
 * Freeing detaches a buffer, which leaves all of its views empty, so it must never reach the memory of an application.
 * This is the only module that detaches buffers, and an owner frees only memory that came from its own methods. Each
 * owner below states who reads its buffers. Where an application does, that path has no call of `release`, and no
 * function passes a buffer that it got from an application to `release`.
 */

/** Below this size, a garbage collection is cheaper than a release. */
const releasedBytesMin = 16 * 2 ** 10;

abstract class BufferOwner {
  readonly #owned = new WeakSet<ArrayBufferLike>();

  /**
   * Frees the whole allocation that `part` is a view of. Nothing may read it any more. Does nothing for the memory of
   * anyone else, for a small allocation, or on Node.js 20.
   */
  release(part: Uint8Array): void {
    const { buffer } = part;
    if (this.#owned.delete(buffer))
      (buffer as Partial<Pick<ArrayBuffer, 'transfer'>>).transfer?.(0);
  }

  protected own<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
    if (bytes.length >= releasedBytesMin) this.#owned.add(bytes.buffer);
    return bytes;
  }
}

class Allocator extends BufferOwner {
  /** Uninitialized memory for a short time. A small buffer comes from the pool of Node.js. */
  allocate(length: number): Buffer {
    return length < releasedBytesMin ? Buffer.allocUnsafe(length) : this.allocateUnpooled(length);
  }

  /** Uninitialized memory that may be retained; see `ownedCopy`. */
  allocateUnpooled(length: number): Buffer {
    return this.own(Buffer.allocUnsafeSlow(length));
  }

  concat(parts: readonly Uint8Array[]): Buffer {
    const joined = this.allocate(parts.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const part of parts) {
      joined.set(part, at);
      at += part.length;
    }
    return joined;
  }

  copy(content: string | Uint8Array): Buffer {
    if (content.length < releasedBytesMin) return Buffer.from(content);
    if (typeof content !== 'string') return this.concat([content]);
    const copy = this.allocate(Buffer.byteLength(content));
    copy.write(content);
    return copy;
  }

  /** Like that of every owner, but quicker for a small buffer: reading `buffer` is a call into the runtime. */
  override release(bytes: Uint8Array): void {
    if (bytes.length >= releasedBytesMin) super.release(bytes);
  }
}

class Receiver extends BufferOwner {
  /** Takes a message that another thread has transferred to this one. */
  receive(message: Uint8Array): Buffer {
    const { buffer, byteOffset, byteLength } = this.own(message);
    return Buffer.from(buffer, byteOffset, byteLength);
  }
}

/** The client's copies of appended entries. Only transports read them. */
export const batchBodies = new Allocator();

/** The entries that a machine appends. The client copies them. */
export const machineEntries = new Allocator();

/** The records of a `KeyValueStore`, while a snapshot or digest is made of them, or while they are restored. */
export const storeRecords = new Allocator();

/** Values that were read from a value file. Applications get copies. */
export const fileValues = new Allocator();

/** The piece of a snapshot that is being filled. It is copied into an entry. */
export const snapshotPieces = new Allocator();

/** Copies of the content of stream appends, and the commands that they are copied into. */
export const streamAppends = new Allocator();

/** Pages of streams. Only those of a relayed operation are freed, once they have been copied into its reply. */
export const streamPages = new Allocator();

/** Pages that a node has read from its log. They are freed by the call that read them, after it has serialized them. */
export const logPages = new Allocator();

/** Requests that a node's thread has received. They do not leave that thread. */
export const portRequests = new Receiver();

/**
 * Replies that a client has received from a node's thread. Applications get views of them, so only a reader with
 * `borrowsEntries` frees any, and only the pages of its own stream.
 */
export const portReplies = new Receiver();
