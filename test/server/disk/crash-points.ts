/** Runs work once for each of its disk operations and cuts the power in the middle of that one. */
import type { MemoryDisk } from '../../../testing/memory-disk.js';

/** `check` sees several disks that may be left of each crash, and of the work that was finished. */
export async function atEveryCrash(
  prepare: () => Promise<MemoryDisk>,
  work: (disk: MemoryDisk) => Promise<void>,
  check: (survivor: MemoryDisk) => Promise<void>,
  survivorsEach = 8,
): Promise<number> {
  for (let nth = 1; ; nth += 1) {
    const disk = await prepare();
    const cutAt = disk.operations + nth;
    disk.cutPowerAt(nth);
    const finished = await Promise.race([
      work(disk).then(() => true),
      disk.powerCut.then(() => false),
    ]);
    for (let seed = 1; seed <= survivorsEach; seed += 1) await check(disk.crash(seed));
    // An operation that throws, such as opening a missing file, skips its power cut.
    if (finished && disk.operations < cutAt) return nth - 1;
  }
}
