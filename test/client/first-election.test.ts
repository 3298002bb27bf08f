/** What a client logs if it connects before there is a leader. */
import type { Test } from 'tap';
import t from 'tap';
import { EventSite } from './event-site.js';

const noLeader = 'the cluster has no leader';

/** Restarts that many of three nodes, and connects a new client at once. */
async function restarted(t: Test, count: number): Promise<EventSite> {
  const { cluster } = await EventSite.start(t, { size: 3 });
  for (const node of cluster.nodes) node.kill();
  await cluster.clock.run(Promise.all(cluster.nodes.slice(0, count).map((node) => node.start())));
  return new EventSite(cluster);
}

t.test('the first election causes no warning', async (t) => {
  const site = await restarted(t, 3);
  await site.append('entry');
  t.notOk(site.warnings.includes(noLeader));
});

t.test('an election that does not end causes one', async (t) => {
  const site = await restarted(t, 1);
  await t.rejects(site.run(site.log.append('entry', { timeoutMs: 20_000 })));
  t.ok(site.warnings.includes(noLeader));
});
