/**
 * `Buffer.from`, `concat` and `allocUnsafe` take small buffers from a shared slab, which has 64 KiB in current releases
 * of Node.js, and one such buffer keeps its whole slab in memory. Bytes that are retained must therefore have their own
 * allocation: from this function, `Buffer.allocUnsafeSlow` or `Buffer.alloc`.
 */
export function ownedCopy(bytes: Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}

/** Below this size, a garbage collection is cheaper than a release. */
const releasedBytesMin = 16 * 2 ** 10;

/** A short-lived copy. A large one is not from the pool, so that `release` can free it. */
export function releasableCopy(content: string | Uint8Array): Buffer {
  if (content.length < releasedBytesMin) return Buffer.from(content);
  if (typeof content !== 'string') return ownedCopy(content);
  const copy = Buffer.allocUnsafeSlow(Buffer.byteLength(content));
  copy.write(content);
  return copy;
}

/**
 * Frees a large buffer at once, and leaves it and all views of it empty. The caller must have allocated it, and must know
 * that nothing reads it any more. Otherwise V8 marks the whole heap after every 25 MB or so of such buffers. Does nothing
 * for a part of a larger allocation, or on Node.js 20.
 */
export function release(bytes: Uint8Array): void {
  // Reading `buffer` is a call into the runtime.
  if (bytes.length < releasedBytesMin) return;
  const { buffer, length } = bytes;
  if (length === buffer.byteLength)
    (buffer as Partial<Pick<ArrayBuffer, 'transfer'>>).transfer?.(0);
}

const exclusive = new WeakSet<ArrayBufferLike>();

/** Hands a new buffer to one consumer, which may call `releaseExclusive` without knowing where the buffer came from. */
export function markExclusive<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  const { buffer, length } = bytes;
  if (length >= releasedBytesMin && length === buffer.byteLength) exclusive.add(buffer);
  return bytes;
}

/** Releases the whole buffer that `part` is a view of, if that was marked as exclusive. */
export function releaseExclusive({ buffer }: Uint8Array): void {
  if (exclusive.delete(buffer)) release(new Uint8Array(buffer));
}
