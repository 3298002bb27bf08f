/** Bounds the memory of `loglog serve`, although the flags of v8.ts let its heap grow tenfold between collections. */
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Collect } from '../../common/dead-buffers.js';
import { busyBytesMin, deadBuffersCheck, repeat } from '../../common/dead-buffers.js';

/** An ordinary load stays below it. */
const buffersBytesMax = 160 * 2 ** 20;
/** If more buffers are in use, V8 may keep an eighth as much garbage. */
const garbageShareMax = 0.125;
/** After a burst of connections, a heap that may grow tenfold would keep hundreds of megabytes of garbage. */
const heapBytesMax = 128 * 2 ** 20;
/** Applies instead if much of the heap is in use. */
const heapGrowthMax = 2;
/** A smaller process can afford that garbage. */
const residentBytesMax = 320 * 2 ** 20;
/** Replaces `buffersBytesMax` in a larger process, whose allocator is fragmented and has less room for large buffers. */
const crowdedBuffersBytesMax = 96 * 2 ** 20;
/** An upper bound of the heap that accepted calls occupy. A larger heap holds state, and is slow to collect. */
const callsHeapBytesMax = 256 * 2 ** 20;
/** In a process of this size, such a heap may not double: that would take the node beyond 512 MiB. */
const crowdedBytesMin = 416 * 2 ** 20;
/** The default of Node.js 20 and 22. Later releases allow four times as much, and only a startup option lowers that. */
const youngBytesMax = 32 * 2 ** 20;
/** A load is sustained if the thread is busy in so many checks in a row. */
const busyChecksMin = 20;
/** Compaction is quick with so little in use. */
const compactedBytesMax = 48 * 2 ** 20;
/** An ordinary load also fills and empties the heap, and must not pay for a compaction each time. */
const compactionIntervalMs = 10_000;

export function limitGarbage(memoryLimitBytes?: number): void {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as Collect;
  const checks = [
    garbageCheck(collect),
    deadBuffersCheck(collect, memoryLimitBytes),
    freePagesCheck(collect),
  ];
  const options = [...process.execArgv, process.env.NODE_OPTIONS ?? ''];
  if (!options.some((option) => /semi.space/.test(option))) checks.push(youngGenerationCheck());
  repeat(() => checks.forEach((check) => check()));
}

/**
 * For one of `threads` worker threads. Together they may keep half as many buffers as the node's thread. Each may keep half
 * its heap, because less would not hold the young generation.
 */
export function limitThreadGarbage(threads: number): void {
  const collect = runInNewContext('gc') as Collect;
  repeat(garbageCheck(collect, 0.5 / threads, 0.5));
}

/**
 * A major collection, which also compacts the heap if V8 can be asked to. V8 11, of Node.js 20, runs a minor one for
 * these options, and a major one without any.
 */
export function collectThoroughly(collect: Collect): void {
  if (Number.parseInt(process.versions.v8, 10) < 12) collect();
  else collect({ type: 'major', execution: 'sync', flavor: 'last-resort' });
}

export function youngGrowthFlag(grows: boolean): string {
  return `--semi-space-growth-factor=${grows ? 2 : 1}`;
}

/** Whether a heap may keep its garbage. `residentBytes` is a system call, which most checks avoid. */
export function heapFits(
  bytes: number,
  liveBytes: number,
  residentBytes: () => number,
  share = 1,
): boolean {
  if (bytes < Math.max(share * heapBytesMax, liveBytes * (1 + garbageShareMax))) return true;
  if (bytes >= liveBytes * heapGrowthMax) return residentBytes() < residentBytesMax;
  return liveBytes > callsHeapBytesMax || residentBytes() < crowdedBytesMin;
}

/** Whether dead buffers may remain. */
export function buffersFit(
  bytes: number,
  { usedBytes, liveHeapBytes }: { readonly usedBytes: number; readonly liveHeapBytes: number },
  residentBytes: () => number,
  share = 1,
): boolean {
  if (bytes < Math.max(share * crowdedBuffersBytesMax, usedBytes * (1 + garbageShareMax)))
    return true;
  if (bytes >= share * buffersBytesMax) return false;
  return liveHeapBytes > callsHeapBytesMax || residentBytes() < residentBytesMax;
}

/** V8 allows garbage in proportion to the heap. Without this, a node takes 845 MiB under greedy clients. */
function garbageCheck(collect: Collect, buffersShare = 1, heapShare = 1): () => void {
  let usedBytes = 0;
  let liveHeapBytes = 0;
  const residentBytes = (): number => process.memoryUsage.rss();
  return () => {
    const { external_memory: bytes, used_heap_size: heapBytes } = getHeapStatistics();
    // V8 frees buffers in the background after a collection: the least that is seen is in use.
    usedBytes = Math.min(usedBytes, bytes);
    liveHeapBytes = Math.min(liveHeapBytes, heapBytes);
    if (
      buffersFit(bytes, { usedBytes, liveHeapBytes }, residentBytes, buffersShare) &&
      heapFits(heapBytes, liveHeapBytes, residentBytes, heapShare)
    )
      return;
    collect();
    usedBytes = bytes;
    liveHeapBytes = heapBytes;
  };
}

/** V8 keeps the pages that a burst of calls has left empty, and only a compacting collection returns them. */
function freePagesCheck(collect: Collect): () => void {
  let peakBytes = 0;
  let nextMs = 0;
  return () => {
    const { used_heap_size: bytes } = getHeapStatistics();
    peakBytes = Math.max(peakBytes, bytes);
    if (bytes > compactedBytesMax || peakBytes < bytes + compactedBytesMax) return;
    if (performance.now() < nextMs) return;
    peakBytes = 0;
    if (process.memoryUsage.rss() < residentBytesMax) return;
    collectThoroughly(collect);
    nextMs = performance.now() + compactionIntervalMs;
  };
}

/**
 * V8 shrinks the young generation of an idle process. A burst of calls would double it many times between two checks,
 * so it may grow again only under a sustained load, and only up to its limit.
 */
function youngGenerationCheck(): () => void {
  let grows = true;
  let heapBytes = 0;
  let busyChecks = 0;
  return () => {
    const before = heapBytes;
    heapBytes = getHeapStatistics().used_heap_size;
    busyChecks = Math.abs(heapBytes - before) < busyBytesMin ? 0 : busyChecks + 1;
    const mayGrow = busyChecks >= busyChecksMin && youngBytes() < youngBytesMax;
    if (grows !== mayGrow) setFlagsFromString(youngGrowthFlag(mayGrow));
    grows = mayGrow;
  };
}

function youngBytes(): number {
  const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space');
  return young?.space_size ?? 0;
}
