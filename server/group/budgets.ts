/** The limits and timers that all logs of a node share. */
import type { Clock } from '../../common/clock.js';
import { Metronome } from '../../common/metronome.js';
import { Semaphore } from '../../common/semaphore.js';
import { LogLogError } from '../../proto/errors.js';
import { logsMax } from '../../proto/logs.js';
import { ColdCache } from '../archive/cold-cache.js';
import type { LogSettings } from '../settings/log-settings.js';
import { electionTicks } from './create-raft.js';

/** Each upload holds up to one segment in memory. */
const uploadsMax = 2;

const choresIntervalMs = 1000;

export interface Budgets {
  /** The logs in this process, which share its memory budgets and disk. */
  readonly logCount: () => number;
  /** Limits the concurrent uploads to the archive. */
  readonly uploads: Semaphore;
  readonly coldCache: ColdCache;
  /** Drives the consensus cores. */
  readonly ticks: Metronome;
  /** Drives expiry, retention and the reports to peers. */
  readonly chores: Metronome;
}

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
