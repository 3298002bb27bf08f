/** Clients that read nothing: the node keeps to its memory, and serves the others. */
import type { Test } from 'tap';
import t from 'tap';
import { connect } from '../../../index.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { loglogMethods } from '../../../proto/methods.js';
import { atQuickSize } from '../../support/sizes.js';
import {
  allLoads,
  GreedyClient,
  highestResidentBytes,
  loads,
  overload,
  residentBytesMax,
} from './greedy-client.js';

const connections = { reads: 64, tails: 64, appends: 8, writes: 8, stages: 8 };

/** A cluster with more entries than a page has, and what its nodes have to keep to. */
async function loadedCluster(t: Test, count: number) {
  const cluster = await ProcessCluster.start(t, count);
  const client = await connect(cluster.addresses);
  t.teardown(() => client.close());
  const entry = Buffer.alloc(2 ** 20, 'entry');
  for (let i = 0; i < 100; i += 1) await client.append(entry);
  const check = async (what: string) => {
    const highest = await highestResidentBytes(cluster);
    t.ok(highest < residentBytesMax, `${what}: ${Math.round(highest / 2 ** 20)} MiB`);
    await client.append('it goes on', { timeoutMs: 60_000 });
  };
  return { cluster, client, check };
}

t.test('a node stays below 1 GiB and serves others while clients read nothing', async (t) => {
  const cluster = await ProcessCluster.start(t, 1);
  const client = await connect(cluster.addresses);
  t.teardown(() => client.close());
  const entry = Buffer.alloc(2 ** 20, 'entry');
  for (let i = 0; i < 12; i += 1) await client.append(entry);
  const greedy = overload(cluster, allLoads, 4, 4000);
  const { offset } = await client.append('from a client that reads');
  for await (const { data } of client.read({ from: offset })) {
    t.equal(data.toString(), 'from a client that reads');
    break;
  }
  await greedy;
  // The peak includes the cancellation of their calls, which this read has to wait for.
  for await (const { data } of client.read()) {
    t.equal(data.equals(entry), true);
    break;
  }
  const highest = await highestResidentBytes(cluster);
  t.ok(highest < residentBytesMax, `it took ${Math.round(highest / 2 ** 20)} MiB`);
});

t.test(
  'so it does with each kind of call alone, for longer and on more connections',
  { skip: atQuickSize, timeout: 900_000 },
  async (t) => {
    const { cluster, client, check } = await loadedCluster(t, 1);
    for (const [name, load] of Object.entries(loads)) {
      for (const count of [1, connections[name as keyof typeof loads]]) {
        await overload(cluster, load, count, 15_000);
        await check(`${name} on ${count} connections`);
      }
    }

    // The first connection may have 16,384 calls, and each later one fewer.
    const { end } = await client.end();
    const [address = ''] = cluster.addresses;
    const waiting = Array.from({ length: 4 }, () => new GreedyClient(address));
    const request = { offset: end, limit: 2 ** 20, waitMs: 300_000 };
    for (const each of waiting) each.call(loglogMethods.read, request, 16_000);
    await overload(cluster, loads.appends, connections.appends, 15_000);
    await check('appends while 64,000 reads wait');
    for (const each of waiting) each.close();
  },
);

t.test(
  'so do three nodes, which also send to each other',
  { skip: atQuickSize, timeout: 600_000 },
  async (t) => {
    const { cluster, check } = await loadedCluster(t, 3);
    await overload(
      cluster,
      (client) => [loads.writes, loads.stages].forEach((load) => load(client)),
      4,
      30_000,
    );
    await check('writes and bodies on 4 connections to each node');
    await overload(cluster, allLoads, 16, 30_000);
    await check('everything on 16 connections to each node');
  },
);
