/** What a replica uses of the limits and timers that all logs of a node share. */
import type { Metronome } from '../../common/metronome.js';
import type { Semaphore } from '../../common/semaphore.js';
import type { ColdCache } from '../archive/cold-cache.js';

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
