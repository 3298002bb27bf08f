/** What faults have in common. */
import { readFile } from 'node:fs/promises';
import type { RandomSource } from '../../../../common/clock.js';
import type { NemesisCluster } from '../nemesis-cluster.js';
import type { Story } from '../run-log.js';
import { machineLog } from '../../../support/machine-log.js';

export interface FaultContext {
  readonly cluster: NemesisCluster;
  readonly story: Story;
  readonly random: RandomSource;
  /** Says that the fault has happened, and what it was. */
  injected(what: string): void;
  /** Ends early when the run does: what the fault has done is healed then. */
  pause(durationMs: number): Promise<void>;
}

/** Injects the fault, and heals it before it resolves. */
export type Fault = (context: FaultContext) => Promise<void>;

export function shuffled<Value>(random: RandomSource, values: readonly Value[]): Value[] {
  const keyed = values.map((value) => ({ value, key: random.fraction() }));
  return keyed.sort((a, b) => a.key - b.key).map(({ value }) => value);
}

/**
 * The leader if there is one that answers and that nobody has claimed. It is that of the default log or of the reserved one, which
 * differ for some seconds after an election.
 */
export async function runningLeader({
  cluster,
  random,
}: FaultContext): Promise<string | undefined> {
  const ofKeys = cluster.keys !== undefined && random.fraction() < 0.5;
  const log = ofKeys ? machineLog(cluster.control) : cluster.control;
  const leader = await cluster.leader(log).catch(() => undefined);
  return cluster.targets.find((id) => id === leader);
}

/** How often a node has logged a message since the run began. */
export async function timesLogged(
  cluster: NemesisCluster,
  id: string,
  message: string,
): Promise<number> {
  const log = await readFile(cluster.logFileOf(id), 'utf8');
  return log.split(message).length - 1;
}
