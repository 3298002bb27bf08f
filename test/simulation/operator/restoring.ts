/** The documented restore of a whole cluster, as an operator who is interrupted performs it. */
import assert from 'node:assert/strict';
import { restoreAll } from '../../../server/offline/restore-logs.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import type { Flags, Site } from './site.js';
import { voters } from './site.js';

export interface RestoreSource {
  readonly url: string;
  readonly lineage: number;
}

/** Replaces all nodes with n1, restored from the archive. */
export async function restoreFirstNode(
  site: Site,
  { url, lineage }: RestoreSource,
  flags: Flags,
  dice: Dice,
): Promise<void> {
  for (const node of site.cluster.nodes) {
    site.kill(node.id);
    node.disk.wipe();
  }
  const environment = offlineEnvironment(site.cluster, site.cluster.node('n1').disk);
  const request = { source: url, data: directory, id: 'n1', clusterName, lineage };
  const failures: unknown[] = [];
  const restore = () =>
    restoreAll(environment, request, { onFailure: (why) => failures.push(why) });
  const unreachable = dice.pick(site.storesAt(url));
  unreachable.faults = { outage: dice.below(2) };
  const first = await restore().catch(() => undefined);
  unreachable.faults = {};
  const { omitted } = first?.omitted.length === 0 ? first : await restore();
  assert.deepEqual(omitted.length === 0 ? [] : failures, []);
  await site.start('n1', { ...flags, peers: { n1: site.cluster.node('n1').peerAddress } });
  await site.serving();
}

/** Adds the other nodes to a restored one. */
export async function regrow(site: Site): Promise<void> {
  for (const node of site.cluster.nodes.slice(1)) {
    const { id, peerAddress: address } = node;
    node.joins = true;
    await site.start(id);
    await site.insist((client) => client.changeMembers({ type: 'add', id, address }));
  }
  await site.insist((client) => client.changeMembers({ type: 'voters', voters }));
  await site.serving();
  for (const { name, replicaCount } of (await site.insist(({ logs }) => logs.list())).logs) {
    if (replicaCount === 3)
      await site.insist(({ logs }) => logs.move(name, voters, { timeoutMs: 30_000 }));
  }
}
