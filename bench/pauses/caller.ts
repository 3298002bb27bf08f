/** What the benchmark asks of a process that uses one of the systems. */
import type { SystemName } from '../links/systems.js';
import type { ServerPlan } from '../servers.js';
import type { Meter } from './meter.js';

export interface CallerPlan {
  readonly system: SystemName;
  /** Unique among the callers of a cluster. */
  readonly name: string;
  /** In the order in which the client is given their addresses. */
  readonly servers: readonly ServerPlan[];
  /** The node that the process embeds. */
  readonly member?: ServerPlan;
  readonly electionTimeoutMs?: number | undefined;
  /** A built checkout of LogLog. */
  readonly checkout: string;
  /** The directory in which the clients of the other systems are installed. */
  readonly clients: string;
}

export interface Leader {
  readonly id: string;
  readonly term?: number;
}

/** `common` is what every system has: a loop that sets and gets a key, and a watch of that key. */
export type Load = 'common' | 'all';

export interface Caller {
  /** Resolves when every feature of the load has succeeded once. They continue until the process ends. */
  start(meter: Meter, load: Load): Promise<void>;
  /** Writes data that only makes the log grow. */
  fill(data: Buffer): PromiseLike<unknown>;
  leader(): Promise<Leader>;
}

export function addressesOf({ servers }: Pick<CallerPlan, 'servers'>): string[] {
  return servers.map(({ host, port }) => `${host}:${port}`);
}
