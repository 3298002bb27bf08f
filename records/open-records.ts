/** Gives an application its keys and locks, and the client that the BullMQ backend shares with them. */
import { withinLimits } from '../common/call-scope.js';
import type { Client } from '../client/client.js';
import type { Logger } from '../common/logger.js';
import { Keys } from './keys/keys.js';
import type { LockProcess } from './locks/lock-presence.js';
import { Locks } from './locks/locks.js';
import { RecordClient } from './service/record-client.js';

/** How long a shutdown waits for running jobs, as it does for the workers of consumer groups. */
const finishMs = 30_000;
const drainMs = 1000;

export interface Records {
  readonly locks: Locks;
  readonly keys: Keys;
  /**
   * Stops claiming jobs, and waits for the running ones and for the holders of locks. There is no timeout for the handlers
   * of a worker that the application is closing. Never rejects.
   */
  finish(signal: AbortSignal): Promise<void>;
  /** Waits briefly for the writes in progress. */
  drain(): Promise<void>;
  /** Ends the watches of keys. */
  endFollowers(): void;
  close(): Promise<void>;
}

/** The client must outlive the result. */
export function openRecords(client: Client, logger: Logger, owner: LockProcess): Records {
  const records = new RecordClient(client, logger);
  return {
    locks: new Locks(records, owner),
    keys: new Keys(records),
    async finish(signal) {
      const { running, caller } = records;
      const limits = { timeoutMs: finishMs, signal };
      do {
        await withinLimits(caller.clock, 'finishing jobs', limits, () => running.stop()).catch(
          () => undefined,
        );
      } while (running.hasAwaitedJobs && !signal.aborted);
    },
    drain: () => records.drain(drainMs),
    endFollowers: () => records.endFollowers(),
    close: () => records.close(drainMs),
  };
}
