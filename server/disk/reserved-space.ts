/** How much free disk space a node needs for its logs. */
import { formatSize } from '../../common/wording.js';

/** How far the open segment is allocated ahead of its end. */
export const preallocateBytes = 8 * 2 ** 20;

/** For control batches, the first chunk of a new segment, and both copies of a base. */
const controlBytesMax = 4 * 2 ** 20;

/** Free space that appends may not use: 12 MiB with the default segment size. */
export function reservedBytes(segmentBytesMax: number): number {
  return (
    Math.min(preallocateBytes, segmentBytesMax) + Math.min(controlBytesMax, 2 * segmentBytesMax)
  );
}

/**
 * Each log needs its reserve and the start of a segment. State machines leave two more reserves for deletions. The reserved
 * log counts even before it is open, because keys, streams and jobs cannot be written without it.
 */
export function neededSpace(segmentBytesMax: number, openLogs = 1): string {
  const bytes = (2 * Math.max(2, openLogs) + 2) * reservedBytes(segmentBytesMax);
  return `the node needs at least ${formatSize(bytes)} of free space`;
}
