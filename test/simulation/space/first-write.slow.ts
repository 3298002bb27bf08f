/** The first use of a machine creates the reserved log, which a full disk delays. */
import t from 'tap';
import { all } from '../../streams/simulated-streams.js';
import { firstSeed } from '../../support/seeds.js';
import type { Caller } from '../liveness/deployment.js';
import { Deployment } from '../liveness/deployment.js';

const writes: Record<string, (caller: Caller) => Promise<unknown>> = {
  streams: ({ streams }) => streams.create('a', { content: [1] }),
  keys: ({ keys }) => keys.set('a', 1),
};

for (const size of [1, 3]) {
  for (const roomBytes of [0, 20_000, 150_000]) {
    for (const [name, write] of Object.entries(writes)) {
      t.test(`${name} on ${size} nodes with ${roomBytes} free bytes`, async (t) => {
        const site = await Deployment.start({ seed: firstSeed, size });
        const { clock, founders } = site.cluster;
        const caller = await clock.run(site.caller('remote'));
        await clock.pass(3000);
        for (const { disk } of founders) disk.roomBytes = disk.usedBytes + roomBytes;
        const startMs = clock.monotonicMs();
        console.log(name, size, roomBytes, await clock.run(write(caller)).catch((e) => `${e.code} ${e.outcome} ${e.message}`), clock.monotonicMs() - startMs);
        console.log(JSON.stringify((await clock.run(site.admin.logs.list({linearizable:false}))).machines));
        console.log('get', await clock.run(caller.keys.get('b')).catch((e) => `${e.code} ${e.message}`), clock.monotonicMs() - startMs);
        t.same(await clock.run(all(caller.streams.list({prefix: 'b'}))).catch(String), []);
        for (const { disk } of founders) disk.roomBytes = Infinity;
        await clock.pass(10_000);
        await t.resolves(clock.run(write(caller)));
      });
    }
  }
}
