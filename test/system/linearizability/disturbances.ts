/** Kills and pauses nodes, one after the other or all at once, and moves leadership. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { LocalCluster } from '../../../cli/serve/local-cluster.js';
import type { RandomSource } from '../../../common/clock.js';
import type { Client } from '../../../index.js';
import { loglogProgram } from '../../support/program.js';

const restMsMax = 3000;
const killedMsMax = 1000;
/** Longer than it takes the others to elect a leader. */
const pausedMsMax = 3000;

/** All nodes run when it resolves. Returns what it did. */
export async function disturb(
  cluster: LocalCluster,
  client: Client,
  seconds: number,
  random: RandomSource,
): Promise<string[]> {
  const below = (limit: number) => random.fraction() * limit;
  const ids = cluster.nodes.map(({ id }) => id);
  const done: string[] = [];
  const endMs = performance.now() + seconds * 1000;
  for (;;) {
    await sleep(Math.min(below(restMsMax), Math.max(0, endMs - performance.now())));
    if (performance.now() >= endMs) return done;
    const id = ids[Math.floor(below(ids.length))] ?? '';
    const choice = below(10);
    if (choice < 4) {
      done.push(`kill ${id}`);
      await kill(cluster, [id], below(killedMsMax));
    } else if (choice < 6) {
      done.push('kill all');
      await kill(cluster, ids, below(killedMsMax));
    } else if (choice < 8) {
      done.push(`pause ${id}`);
      cluster.processes.get(id)?.signal('SIGSTOP');
      await sleep(below(pausedMsMax));
      cluster.processes.get(id)?.signal('SIGCONT');
    } else {
      done.push(`transfer to ${id}`);
      // The node may be the leader already, or too far behind.
      await client.transfer(id, { timeoutMs: 1000 }).catch(() => undefined);
    }
  }
}

/** Resolves when they serve again. */
export async function kill(
  cluster: LocalCluster,
  ids: readonly string[],
  ms: number,
): Promise<void> {
  const processes = ids.flatMap((id) => cluster.processes.get(id) ?? []);
  for (const process of processes) process.signal('SIGKILL');
  await Promise.all(processes.map(({ ended }) => ended));
  await sleep(ms);
  await Promise.all(ids.map((id) => cluster.restart(id, loglogProgram)));
}
