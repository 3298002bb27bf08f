/** Logs in appending mode, and what the tests ask about them. */
import { durableEndOf } from '../../../server/log/truncation.js';
import { largeWritesMin } from '../../../server/log/write-mode.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import type { OpenedLog } from './log-fixture.js';
import { Batches, clusterId, directory, genesis, openLog } from './log-fixture.js';

export const options = { segmentBytesMax: 16 * 1024, preallocateBytes: 2048, largeWriteBytes: 600 };

/** Undefined in filling mode. */
export function durableEndOn(disk: MemoryDisk): Promise<number | undefined> {
  return durableEndOf(disk, directory, clusterId);
}

/** With the memory disk, everything that can happen without time passing has happened by then. */
export function idle(): Promise<void> {
  return new Promise(setImmediate);
}

/** Appends a batch for each entry size, each in a write of its own. */
export async function writeEach(
  { log, told }: OpenedLog,
  batches: Batches,
  sizes: readonly number[],
): Promise<void> {
  for (const size of sizes) {
    log.append([batches.next(size)]);
    await told.durableUpTo(batches.endOffset);
  }
}

/** Enough writes of this size to change the mode. */
export function runOf(size: number): number[] {
  return Array.from({ length: largeWritesMin }, () => size);
}

/** An open log that has entered appending mode, and then written entries of these sizes. */
export async function appendingLog(sizes: readonly number[], segmentBytesMax = 16 * 1024) {
  const disk = new MemoryDisk();
  const clock = new VirtualClock();
  const batches = new Batches();
  const opened = await openLog(disk, { ...options, segmentBytesMax }, genesis, clock);
  await writeEach(opened, batches, [...runOf(600), ...sizes]);
  await idle();
  return { ...opened, disk, clock, batches };
}
