/** When the space of a log needs attention. The thresholds match deploy/alerts.yml where it has an equivalent rule. */
import type { SpaceStatus } from './space.js';

/** A live byte takes one in the log, one in the store, and one in the next snapshot. */
const costPerLiveByte = 3;

const spareShareMin = 1 / 5;

/** An append is refused when it does not fit, so a full disk keeps up to the cost of one large append spare. */
const leftoverBytesMax = 48 * 2 ** 20;
const leftoverShareMax = 1 / 16;

/** Less garbage than one default segment is not worth an operator's time. */
const heldBytesMin = 64 * 2 ** 20;

/** The part of the space for streams that is still spare. `liveBytes` covers all logs on the disk. */
function spareShare(spareBytes: number, liveBytes: number): number {
  return spareBytes === 0 ? 0 : spareBytes / (spareBytes + costPerLiveByte * liveBytes);
}

export function isSpareLow(spareBytes: number | undefined, liveBytes: number): boolean {
  return spareBytes !== undefined && spareShare(spareBytes, liveBytes) < spareShareMin;
}

/** Whether streams refuse appends, or will after a few more. */
export function isSpareExhausted(spareBytes: number | undefined, liveBytes: number): boolean {
  if (spareBytes === undefined || spareBytes > leftoverBytesMax) return false;
  return spareShare(spareBytes, liveBytes) < leftoverShareMax;
}

/** What holds significant space although the log is set to reclaim it. Any other `heldBy` is only a notice. */
export function holdProblem(space: SpaceStatus | undefined): string | undefined {
  return space?.reclaims && space.reclaimableBytes >= heldBytesMin ? space.heldBy : undefined;
}
