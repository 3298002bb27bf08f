/** A node that rejects a call has answered, so the client keeps using it. */
import type { Test } from 'tap';
import t from 'tap';
import type { Client } from '../../../client/client.js';
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { quiet } from '../../../common/logger.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { collect } from '../../client/helpers.js';
import { firstSeed } from '../../support/seeds.js';

const calls: Readonly<Record<string, (t: Test, client: Client) => Promise<unknown>>> = {
  'a reused key': (t, client) =>
    t.rejects(client.append('other', { key: 'key' }), { code: 'KEY_REUSED' }),
  'a failed condition': (t, client) =>
    t.rejects(client.append('other', { key: 'new', expect: 0 }), { code: 'CONDITION_FAILED' }),
  'a read before the start': (t, client) =>
    t.rejects(collect(client.read({ from: 0 })), { code: 'OFFSET_TRIMMED' }),
  'a search by time in a trimmed log': async (t, client) =>
    t.equal((await collect(client.read({ since: new Date(0) }))).length > 0, true),
  'a transfer to an unknown node': (t, client) =>
    t.rejects(client.transfer('n9'), { code: 'UNKNOWN_NODE' }),
};

for (const [name, call] of Object.entries(calls))
  t.test(`${name} leaves every node reachable`, async (t) => {
    const warnings: string[] = [];
    const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
    const cluster = await SimulatedCluster.start({ seed: firstSeed });
    t.teardown(() => cluster.close());
    await cluster.leader();
    await cluster.settled();
    const { clock, random, nodes } = cluster;
    const transport = cluster.clients.transport('client', new ProcessClock(clock, 0));
    const client = createClient({
      transport,
      clock,
      random,
      logger,
      seeds: nodes.map(({ address }) => address),
    });
    const run = <Value>(work: Promise<Value>) => cluster.clock.run(work);
    for (let i = 0; i < 40; i += 1) await run(client.append(Buffer.alloc(20_000)));
    const { offset } = await run(client.append('entry', { key: 'key' }));
    await run(client.trim(offset));
    await cluster.clock.pass(60_000);
    warnings.length = 0;
    await run(call(t, client));
    t.same(warnings, []);
    t.same(
      nodes.map(({ id }) => client[internal].view.health.answers(id)),
      [true, true, true],
    );
  });
