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
