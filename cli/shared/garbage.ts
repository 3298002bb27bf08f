/** Bounds the memory of `loglog serve`, although the flags of v8.ts let its heap grow tenfold between collections. */
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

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
/** The default of Node.js 20 and 22. Later releases allow four times as much, and only a startup option lowers that. */
const youngBytesMax = 32 * 2 ** 20;
/** Compacting a larger heap would block the node for longer than an election timeout. */
const compactedBytesMax = 192 * 2 ** 20;
const intervalMs = 25;

type Collect = (options?: object) => void;

export function limitGarbage(): void {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as Collect;
  const checks = [garbageCheck(collect)];
  const options = [...process.execArgv, process.env.NODE_OPTIONS ?? ''];
  if (!options.some((option) => /semi.space/.test(option)))
    checks.push(youngGenerationCheck(collect));
  setInterval(() => checks.forEach((check) => check()), intervalMs).unref();
}

export function youngGrowthFlag(grows: boolean): string {
  return `--semi-space-growth-factor=${grows ? 2 : 1}`;
}

function isLarge(): boolean {
  return process.memoryUsage.rss() >= residentBytesMax;
}

/** V8 allows garbage in proportion to the heap. Without this, a node takes 845 MiB under greedy clients. */
function garbageCheck(collect: Collect): () => void {
  let usedBytes = 0;
  let liveHeapBytes = 0;
  return () => {
    const { external_memory: bytes, used_heap_size: heapBytes } = getHeapStatistics();
    // V8 frees buffers in the background after a collection: the least that is seen is in use.
    usedBytes = Math.min(usedBytes, bytes);
    liveHeapBytes = Math.min(liveHeapBytes, heapBytes);
    const buffersFit = bytes < Math.max(buffersBytesMax, usedBytes * (1 + garbageShareMax));
    const heapFits = heapBytes < Math.max(heapBytesMax, liveHeapBytes * heapGrowthMax);
    if (buffersFit && (heapFits || !isLarge())) return;
    collect();
    usedBytes = bytes;
    liveHeapBytes = heapBytes;
  };
}

/** A burst of calls can double the young generation several times between two checks. Only compaction undoes that. */
function youngGenerationCheck(collect: Collect): () => void {
  let grows = true;
  let canShrink = true;
  return () => {
    const bytes = youngBytes();
    const isSmall = bytes < youngBytesMax;
    if (grows !== isSmall) setFlagsFromString(youngGrowthFlag(isSmall));
    grows = isSmall;
    if (!canShrink || bytes < 2 * youngBytesMax || !isLarge()) return;
    if (getHeapStatistics().used_heap_size > compactedBytesMax) return;
    collect({ type: 'major', execution: 'sync', flavor: 'last-resort' });
    // Older releases ignore the flavor.
    canShrink = youngBytes() < bytes;
  };
}

function youngBytes(): number {
  const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space');
  return young?.space_size ?? 0;
}
