/**
 * How a process fits the memory limit of its container. A limit is in bytes, and undefined if there is none.
 *
 * The limit sizes caches and decides how much garbage may wait for a collection. It must never affect which writes a replica
 * accepts or how it applies them, because the members of a cluster can have different limits.
 */

/** The smallest limit that holds a busy member and the code of Node.js; `npm run bench -- soak --limit` measures it. */
export const memoryLimitBytesMin: number = 320 * 2 ** 20;

/** From this limit on, everything has its full size. */
const ampleMemoryBytes = 768 * 2 ** 20;

/** Smaller budgets would save little: most of the rest is the runtime and compiled code. */
const shareMin = 1 / 5;

/** Interprets `process.constrainedMemory()`, which reports the lack of a limit as undefined, 0 or a number near 2^63 or 2^64. */
export function memoryLimitOf(constrainedBytes: number | undefined): number | undefined {
  return constrainedBytes && Number.isSafeInteger(constrainedBytes) ? constrainedBytes : undefined;
}

/** The fraction of its full size that each budget gets. It rises evenly from the smallest limit to an ample one. */
export function memoryShare(limitBytes = Infinity): number {
  if (limitBytes >= ampleMemoryBytes) return 1;
  const spareBytes = Math.max(0, limitBytes - memoryLimitBytesMin);
  return shareMin + ((1 - shareMin) * spareBytes) / (ampleMemoryBytes - memoryLimitBytesMin);
}

export function budgetBytes(fullBytes: number, limitBytes: number | undefined): number {
  return Math.round(fullBytes * memoryShare(limitBytes));
}
