/**
 * Keeps the lead of steady time over the wall clock across restarts of a process (records/service/steady-time.ts).
 *
 * The lead is valid until the wall clock is stepped. The host's monotonic clock keeps running between processes, so a step
 * changes the difference between the two clocks. So does a reboot, which is why the file needs no sync. Without a valid
 * file, keys expire late, never early.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { assignOwner } from '../common/file-owner.js';
import { systemClock } from '../common/system.js';
import type { SavedLead } from '../records/service/steady-time.js';

/** A smaller difference is drift, or a delay between the readings of the two clocks. */
const stepMsMin = 1000;

/** The wall time at which the host's monotonic clock was zero. */
function systemBootMs(): number {
  return systemClock.wallMs() - Number(process.hrtime.bigint() / 1_000_000n);
}

export function savedLeadIn(directory: string, readBootMs = systemBootMs): SavedLead {
  const path = join(directory, 'clock-lead');
  return {
    load() {
      try {
        const [leadMs, bootMs] = JSON.parse(readFileSync(path, 'utf8')) as [number, number];
        const stepMs = readBootMs() - bootMs;
        return Number.isSafeInteger(leadMs) && Math.abs(stepMs) < stepMsMin ? leadMs - stepMs : 0;
      } catch {
        // The file exists only after a clock was set back, and a crash can truncate it.
        return 0;
      }
    },
    save(leadMs) {
      try {
        // The old file may be another user's, or a link that root must not follow.
        rmSync(path, { force: true });
        writeFileSync(path, JSON.stringify([leadMs, readBootMs()]), { flag: 'wx' });
        assignOwner(path);
      } catch {
        // A full disk must not fail the command, which is already committed.
      }
    },
  };
}
