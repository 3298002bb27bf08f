/**
 * Frees the dead buffers of a node's thread sooner than V8 would. Large entries allocate many short-lived buffers but few
 * objects, and V8 lets them grow by 64 MiB or more between collections, whatever the memory limit is.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { budgetBytes, memoryShare } from './memory-limit.js';

/** The full budget for the growth of buffers before a minor collection. A major one pauses the node about ten times as long. */
const newBuffersBytesMax = 32 * 2 ** 20;
/** The full budget for their growth before a major collection. It applies only in a small container. */
const oldBuffersBytesMax = 64 * 2 ** 20;
/** A thread is busy if its memory changes by this much between two checks. */
export const busyBytesMin: number = 32 * 2 ** 10;
const intervalMs = 25;
const idleIntervalMs = 200;
const quietChecksMax = 8;
/** A runtime that ignores the flag never exposes its collector. */
const attemptsMax = 10;

export type Collect = (options?: object) => void;

/** For the thread of an embedded node. With ample memory, it leaves the collections to V8. */
export function limitDeadBuffers(memoryLimitBytes: number | undefined): void {
  if (memoryShare(memoryLimitBytes) < 1) repeat(deadBuffersCheck(collector(), memoryLimitBytes));
}

/** The flags of V8 belong to the application, so this one is set only while a context is created. */
function collector(): Collect {
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    const exposed = runInNewContext('globalThis.gc') as Collect | undefined;
    if (exposed !== undefined) return exposed;
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('globalThis.gc') as Collect | undefined;
    setFlagsFromString('--no-expose-gc');
    // The thread of another node may have cleared the flag in between.
    if (collect !== undefined) return collect;
  }
  return () => undefined;
}

export function deadBuffersCheck(
  collect: Collect,
  memoryLimitBytes: number | undefined,
): () => void {
  const minor = onGrowth(budgetBytes(newBuffersBytesMax, memoryLimitBytes), () =>
    collect({ type: 'minor' }),
  );
  if (memoryShare(memoryLimitBytes) === 1) return minor;
  const major = onGrowth(budgetBytes(oldBuffersBytesMax, memoryLimitBytes), collect);
  return () => {
    minor();
    major();
  };
}

function onGrowth(growthBytesMax: number, collect: () => void): () => void {
  let leastBytes = Infinity;
  return () => {
    const { external_memory: bytes } = getHeapStatistics();
    // V8 frees buffers in the background after a collection: the least that is seen is in use.
    leastBytes = Math.min(leastBytes, bytes);
    if (bytes - leastBytes < growthBytesMax) return;
    collect();
    leastBytes = bytes;
  };
}

/**
 * An idle thread checks less often. It cannot wait for V8's next collection instead: large buffers cause none until so many
 * have accumulated that the first check needs a major one.
 */
export function repeat(check: () => void): void {
  let usedBytes = 0;
  let quietChecks = 0;
  const step = (): void => {
    check();
    const { used_heap_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics();
    quietChecks =
      Math.abs(heapBytes + bufferBytes - usedBytes) < busyBytesMin ? quietChecks + 1 : 0;
    usedBytes = heapBytes + bufferBytes;
    setTimeout(step, quietChecks < quietChecksMax ? intervalMs : idleIntervalMs).unref();
  };
  setTimeout(step, intervalMs).unref();
}
