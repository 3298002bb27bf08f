/** The limits and timers that all logs of a node share. */
import type { Clock } from '../../common/clock.js';
import { Metronome } from '../../common/metronome.js';
import { Semaphore } from '../../common/semaphore.js';
import { LogLogError } from '../../proto/errors.js';
import { logsMax } from '../../proto/logs.js';
import { ColdCache } from '../archive/cold-cache.js';
import type { Budgets } from '../replica/budgets.js';
import { electionTicks } from '../replica/create-raft.js';
import type { LogSettings } from '../settings/log-settings.js';

/** Each upload holds up to one segment in memory. */
const uploadsMax = 2;

const choresIntervalMs = 1000;

export function createBudgets(
  clock: Clock,
  { electionTimeoutMs }: LogSettings,
  logCount: () => number,
): Budgets {
  const tooManyUploads = (): LogLogError =>
    new LogLogError('UNAVAILABLE', 'too many uploads are waiting');
  return {
    logCount,
    uploads: new Semaphore(uploadsMax, logsMax, tooManyUploads),
    coldCache: new ColdCache(clock),
    ticks: new Metronome(clock, electionTimeoutMs / electionTicks),
    chores: new Metronome(clock, choresIntervalMs),
  };
}
