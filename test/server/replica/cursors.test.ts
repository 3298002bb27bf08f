/** Positions of consumers that the log keeps. */
import t from 'tap';
import { cursorsMax } from '../../../proto/limits.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { trimPastCursors } from '../../support/trim-past-cursors.js';

t.test('a cursor survives leaders, restarts and trims until it is removed', async (t) => {
  const cluster = await SimulatedCluster.start();
  const { clock } = cluster;
  const client = cluster.client();
  for (let i = 0; i < 12; i += 1) await clock.run(client.append(Buffer.alloc(20_000)));
  const { end } = await clock.run(client.end());
  await clock.run(client.cursor('payments').save(end));
  await clock.run(client.cursor('billing').save(7));
  await clock.run(client.cursor('billing').save(8));
  const { firstOffset } = await clock.run(trimPastCursors(client));
  t.ok(firstOffset > 8);
  await cluster.until('every node to trim its log', async () => {
    const statuses = await Promise.all(cluster.nodes.map((node) => node.status()));
    return statuses.every((status) => status.firstOffset === firstOffset);
  });
  for (const node of cluster.nodes) node.crash();
  await clock.run(Promise.all(cluster.nodes.map((node) => node.start())));
  const cursors = await clock.run(client.cursors());
  t.same(
    cursors.map(({ name, offset }) => ({ name, offset })),
    [
      { name: 'billing', offset: 8 },
      { name: 'payments', offset: end },
    ],
  );
  await clock.run(client.cursor('billing').remove());
  t.equal(await clock.run(client.cursor('billing').position()), undefined);
  t.equal(await clock.run(client.cursor('payments').position()), end);
  await cluster.close();
});

t.test('a cursor has a name, is in the log, and is one of a limited number', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1 });
  const { clock } = cluster;
  const client = cluster.client();
  t.throws(() => client.cursor(''), { code: 'INVALID_ARGUMENT' });
  await t.rejects(clock.run(client.cursor('a').save(-1)), { code: 'OFFSET_INVALID' });
  await t.rejects(clock.run(client.cursor('a').save(2 ** 40)), { code: 'OFFSET_BEYOND_END' });
  const saves = Array.from({ length: cursorsMax }, (_, i) => client.cursor(`c${i}`).save(0));
  await clock.run(Promise.all(saves));
  const message = /^the log has 1024 cursors; remove unused/;
  await t.rejects(clock.run(client.cursor('a').save(0)), { code: 'RESOURCE_EXHAUSTED', message });
  await clock.run(client.cursor('c5').save(1));
  await clock.run(client.cursor('c6').remove());
  await clock.run(client.cursor('a').save(0));
  await cluster.close();
});
