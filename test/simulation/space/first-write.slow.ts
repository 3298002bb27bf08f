/** The first use of a machine creates the reserved log, which another program that has filled the disk delays. */
import t from 'tap';
import { all } from '../../streams/simulated-streams.js';
import { firstSeed } from '../../support/seeds.js';
import type { Caller } from '../liveness/deployment.js';
import { Deployment } from '../liveness/deployment.js';

const writes: Record<string, (caller: Caller) => Promise<unknown>> = {
  streams: ({ streams }) => streams.create('a', { content: [1] }),
  keys: ({ keys }) => keys.set('a', 1),
};

const refusal = { code: 'RESOURCE_EXHAUSTED', outcome: 'none', message: /not enough disk space/ };

for (const size of [1, 3]) {
  // The creation fails at its first file, or at a later one.
  for (const freeBytes of [0, 20_000, 150_000]) {
    for (const [name, write] of Object.entries(writes)) {
      t.test(`${name} are refused on ${size} nodes with ${freeBytes} free bytes`, async (t) => {
        const site = await Deployment.start({ seed: firstSeed, size });
        const { clock, founders } = site.cluster;
        const caller = await clock.run(site.caller('remote'));
        await clock.pass(3000);
        for (const { disk } of founders) disk.roomBytes = disk.usedBytes + freeBytes;
        const startMs = site.nowMs;
        await t.rejects(clock.run(write(caller)), refusal);
        t.same(await clock.run(all(caller.streams.list())), [], 'reads continue');
        t.ok(site.nowMs - startMs < 2000, 'nothing waits for a timeout');
        for (const { disk } of founders) disk.roomBytes = Infinity;
        await clock.pass(10_000);
        await t.resolves(clock.run(write(caller)));
      });
    }
  }
}

t.test('a node whose reserved log waits for space starts its machines again', async (t) => {
  const site = await Deployment.start({ seed: firstSeed, size: 1 });
  const { clock } = site.cluster;
  const node = site.cluster.node('n1');
  const caller = await clock.run(site.caller('remote'));
  await clock.run(caller.client.append('entry'));
  await clock.pass(3000);
  node.disk.roomBytes = node.disk.usedBytes;
  await t.rejects(clock.run(caller.keys.set('a', 1)), refusal);
  site.kill(node);
  const startMs = site.nowMs;
  await clock.run(site.startNode(node));
  t.ok(site.nowMs - startMs < 5000, 'nothing waits for a timeout');
  t.equal((await clock.run(all(caller.client.read()))).length, 1);
  await t.rejects(clock.run(caller.keys.get('a')), { message: /not enough disk space/ });
});
