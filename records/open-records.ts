/** Puts jobs, locks and keys together for `open` and `loglog serve`. */
import { join } from 'node:path';
import { Scope, untilAborted } from '../common/call-scope.js';
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import type { Logger } from '../common/logger.js';
import type { Neighbors } from '../machine/space/admission.js';
import type { RelayHost } from '../proto/relay.js';
import { Keys } from './keys/keys.js';
import { Locks } from './locks/locks.js';
import { JobClient } from './service/record-client.js';
import { JobHost } from './service/record-host.js';

/** The same as for the workers of consumer groups. */
const finishMs = 30_000;
const drainMs = 1000;

export interface HostingNode {
  readonly node: { readonly id: string; readonly [internal]: RelayHost; client(): Client };
  /** The node's data directory. */
  readonly directory: string;
  /** The other machines on the node's disk. */
  readonly neighbors: Neighbors | undefined;
}

export interface Jobs {
  readonly locks: Locks;
  readonly keys: Keys;
  /**
   * Stops claiming jobs, and waits for the running ones and for the holders of locks. There is no timeout for the handlers
   * of a worker that the application is closing. Never rejects.
   */
  finish(signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}

/** Without `hosting`, every call goes to another node. The client must outlive the result. */
export function openJobs(client: Client, logger: Logger, hosting?: HostingNode): Jobs {
  const host =
    hosting &&
    new JobHost({
      log: hosting.node,
      client,
      relays: hosting.node[internal],
      directory: join(hosting.directory, 'jobs'),
      neighbors: hosting.neighbors,
      logger,
    });
  const jobs = new JobClient(client, host, logger);
  return {
    locks: new Locks(jobs),
    keys: new Keys(jobs),
    async finish(signal) {
      const { running, caller } = jobs;
      do {
        const scope = new Scope(caller.clock, 'finishing jobs', { timeoutMs: finishMs, signal });
        await untilAborted(running.stop(), scope.signal).catch(() => undefined);
        scope.end();
      } while (running.hasAwaitedJobs && !signal.aborted);
    },
    async close() {
      await jobs.close(drainMs);
      await host?.close();
    },
  };
}
