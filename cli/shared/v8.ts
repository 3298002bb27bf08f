import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * V8 flags for a process that moves many buffers and should be fast soon after its start. V8 marks the whole
 * heap whenever that has grown by a share of its size, and buffers count as growth: with megabytes passing
 * through the 15 MB heap of a node, that took a third of the CPU time. So the heap may grow tenfold first.
 * And V8 optimises a function after it has run often, which takes seconds at a few hundred appends per
 * second, so the thresholds are lowered. Versions of V8 differ in their flags, and complain about those that
 * they do not know.
 */
export function v8Flags(version: string): readonly string[] {
  const major = Number.parseInt(version, 10);
  return [
    '--heap-growing-percent=1000',
    // Since V8 13, of Node.js 24, buffers have a limit of their own unless they count as heap.
    ...(major >= 13 ? ['--external-memory-accounted-in-global-limit'] : []),
    // Node.js 20, with V8 11, measures how much bytecode ran. Later versions count calls.
    ...(major < 12
      ? ['--interrupt-budget=2000']
      : [
          '--invocation-count-for-maglev=50',
          '--invocation-count-for-turbofan=250',
          '--minimum-invocations-after-ic-update=100',
        ]),
  ];
}

/** For programs. A library must not change the flags of its application. */
export function tuneV8(): void {
  for (const flag of v8Flags(process.versions.v8)) setFlagsFromString(flag);
}

/** An ordinary load stays below it. */
const buffersBytesMax = 160 * 2 ** 20;
/** If more buffers are in use, V8 may keep a quarter as much garbage. */
const garbageShareMax = 0.25;
/** After a burst of connections, a heap that may grow tenfold would keep hundreds of megabytes of garbage. */
const heapBytesMax = 128 * 2 ** 20;
/** Applies instead if much of the heap is in use. */
const heapGrowthMax = 2;
/** A smaller process can afford that garbage. */
const residentBytesMax = 320 * 2 ** 20;
const garbageIntervalMs = 25;

/**
 * Forces a garbage collection when a node has many buffers. By default V8 allows garbage in proportion to the
 * heap, which the flags above let grow: under greedy clients a node took 845 MiB with Node.js 24, and 478 MiB
 * with this.
 */
export function limitGarbage(): void {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  let usedBytes = 0;
  let liveHeapBytes = 0;
  const check = () => {
    const { external_memory: bytes, used_heap_size: heapBytes } = getHeapStatistics();
    // V8 frees buffers in the background after a collection: the least that is seen is in use.
    usedBytes = Math.min(usedBytes, bytes);
    liveHeapBytes = Math.min(liveHeapBytes, heapBytes);
    const buffersFit = bytes < Math.max(buffersBytesMax, usedBytes * (1 + garbageShareMax));
    const heapFits = heapBytes < Math.max(heapBytesMax, liveHeapBytes * heapGrowthMax);
    if (buffersFit && (heapFits || process.memoryUsage.rss() < residentBytesMax)) return;
    collectGarbage();
    usedBytes = bytes;
    liveHeapBytes = heapBytes;
  };
  setInterval(check, garbageIntervalMs).unref();
}
