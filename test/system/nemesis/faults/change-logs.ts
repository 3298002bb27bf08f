/**
 * Creates, moves and deletes named logs while processes and links fail. It shares the lane of the disk faults, because a
 * log that has a single replica at the moment cannot survive those. They hit the logs that remain.
 */
import type { RandomSource } from '../../../../common/clock.js';
import { pick } from '../../../../testing/seeded-random.js';
import { NamedLog } from '../named-logs.js';
import type { NemesisCluster } from '../nemesis-cluster.js';
import type { Story } from '../run-log.js';
import type { Fault } from './nemesis-fault.js';
import { shuffled } from './nemesis-fault.js';

const names = ['first', 'second'];

/** Creates the logs that do not exist. A run starts with all of them. */
export async function createLogs(
  { control, logs, ids }: NemesisCluster,
  story: Story,
  random: RandomSource,
): Promise<void> {
  const create = async (name: string): Promise<void> => {
    logs.set(name, await NamedLog.create(control, story, name, shuffled(random, ids).slice(0, 3)));
  };
  await Promise.all(names.filter((name) => !logs.has(name)).map(create));
  for (const log of logs.values()) await log.replicated();
}

export const changeLogs: Fault = async (context) => {
  const { cluster, random, story } = context;
  const { logs } = cluster;
  const someNodes = (count: number): string[] => shuffled(random, cluster.ids).slice(0, count);
  const someLog = (): NamedLog => pick([...logs.values()], random);
  try {
    const moved = someLog();
    // On three nodes, only a log with fewer replicas can move.
    for (const count of cluster.ids.length === 3 ? [1, 3] : [3]) {
      const nodes = someNodes(count);
      await moved.move(nodes);
      context.injected(`moved ${moved.name} to ${nodes.join(', ')}`);
    }
    const deleted = someLog();
    await deleted.check();
    logs.delete(deleted.name);
    await deleted.delete();
    context.injected(`deleted ${deleted.name}`);
    await createLogs(cluster, story, random);
    context.injected(`created ${deleted.name} again`);
  } catch (error) {
    story.problem(`logs: ${String(error)}`);
  }
};
