/** Expired and deleted streams leave the store of an idle log. */
import t from 'tap';
import { internal } from '../../../client/internal.js';
import type { Client } from '../../../index.js';
import { LogLogError } from '../../../index.js';
import type { Gateway } from '../../../streams/service/gateway.js';
import { list } from '../../../streams/service/lookup-operations.js';
import { openGateway } from '../../../streams/service/open-gateway.js';
import { sweepCommand } from '../../../streams/state/sweep.js';
import { encodeCommand } from '../../../streams/state/stream-command.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { ShardedCluster } from '../../streams/sharded-cluster.js';
import { all, request, simulated } from '../../streams/simulated-streams.js';
import { machineLog } from '../../support/machine-log.js';

const settings = { logger: undefined, hotBytes: Infinity };
const sweepEntry = encodeCommand(sweepCommand, Buffer.alloc(0));

async function sweepsIn(client: Client): Promise<number> {
  return (await all(machineLog(client).read())).filter(({ data }) => data.includes(sweepEntry))
    .length;
}

async function start(version: number) {
  const cluster = await SimulatedCluster.start({ seed: 1 });
  const admin = cluster.client('admin');
  const run = <Value>(work: Promise<Value>) => cluster.clock.run(work);
  const open = (name: string, skewMs = 0) =>
    run(
      openGateway(cluster.client(name, new ProcessClock(cluster.clock, skewMs)), settings, {
        compareIntervalMs: Infinity,
      }),
    );
  const upgrade = (gateway: Gateway) => run(gateway.parts.machine.upgrade({ version }));
  const create = (gateway: Gateway, count: number, ttlSeconds: number) =>
    run(
      Promise.all(
        Array.from({ length: count }, (_, i) =>
          gateway.submit(
            { op: 'create', path: `s/${i}`, isClosed: false, ttlSeconds },
            Buffer.from('x'),
          ),
        ),
      ),
    );
  const listed = async (gateway: Gateway) =>
    (await run(list(gateway, { prefixes: [''], after: undefined, limit: 1000 }))).streams.length;
  return { cluster, admin, run, open, upgrade, create, listed };
}

for (const [version, sweepsMax] of [
  [1, 1100],
  [3, 1100],
  [4, 16],
] as const) {
  t.test(`at version ${version}, three gateways sweep once, and then write nothing`, async (t) => {
    const { cluster, admin, run, open, upgrade, create } = await start(version);
    const gateways = [await open('a'), await open('b'), await open('c')] as const;
    await upgrade(gateways[0]);
    await create(gateways[0], 1000, 8);
    await cluster.clock.pass(3000);
    t.equal(await run(sweepsIn(admin)), 0);
    await cluster.clock.pass(10_000);
    t.same(
      gateways.map(({ store }) => store.size),
      [0, 0, 0],
    );
    const sweeps = await run(sweepsIn(admin));
    t.ok(sweeps <= sweepsMax, `${sweeps} commands`);
    const { end } = await run(machineLog(admin).end());
    await cluster.clock.pass(20_000);
    t.equal((await run(machineLog(admin).end())).end, end);
  });
}

t.test('a read-only gateway lists no expired stream, and tries to sweep once', async (t) => {
  const { cluster, open, upgrade, create, listed } = await start(4);
  const gateway = await open('a');
  await upgrade(gateway);
  await create(gateway, 10, 1);
  let attempts = 0;
  gateway.parts.machine[internal].submitAhead = () => {
    attempts += 1;
    return Promise.reject(new LogLogError('PERMISSION_DENIED', 'read only'));
  };
  t.equal(await listed(gateway), 10);
  await cluster.clock.pass(30_000);
  t.same([await listed(gateway), gateway.store.size, attempts], [0, 30, 1]);
});

for (const skewMs of [-3_600_000, 3_600_000]) {
  t.test(`a gateway whose clock is off by ${skewMs} ms follows that of the log`, async (t) => {
    const { cluster, admin, run, open, upgrade, create, listed } = await start(4);
    const gateway = await open('a', skewMs);
    await upgrade(gateway);
    await create(gateway, 10, 16);
    await cluster.clock.pass(15_000);
    t.equal(await listed(gateway), 10);
    await cluster.clock.pass(6000);
    t.same([gateway.store.size, await run(sweepsIn(admin))], [0, skewMs > 0 ? 2 : 1]);
  });
}

t.test('streams that expired while no gateway ran are removed after a start', async (t) => {
  const { cluster, run, open, upgrade, create, listed } = await start(4);
  const first = await open('a');
  await upgrade(first);
  await create(first, 10, 1);
  await run(first.close());
  await cluster.clock.pass(10_000);
  const second = await open('b');
  t.equal(await listed(second), 0);
  await cluster.clock.pass(2000);
  t.equal(second.store.size, 0);
});

t.test(
  'neither the library nor HTTP lists a stream after its deadline',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await streams.create('a', { ttlSeconds: 1 });
    await streams.create('b');
    await pause(1130);
    t.same(
      (await all(streams.list({ limit: 1 }))).map(({ path }) => path),
      ['b'],
    );
    t.match(await (await request(streams, '')).text(), /^{"streams":\[{"path":"b"/);
  }),
);

t.test(
  'a schedule keeps no consumed tick, and leaves no key of its own when it is deleted',
  simulated(async (t, { open, pause, admin }) => {
    const streams = await open();
    const { store } = await openGateway(admin, settings, {});
    const keys = () => Array.from(store.entries(), ([key]) => key);
    let ticks = 0;
    await streams.schedule('s', '* * * * *', () => (ticks += 1), { onError() {} });
    while (ticks < 2) await pause(1000);
    await pause(1000);
    t.same(
      keys().map((key) => key.replace(/\d{16}/, 'ID')),
      ['data/ID/=loglog/ticker', 'groups', 'lineages', 'outages', 'stream/__schedules/s/ticks'],
    );
    await streams.groups.delete('s');
    await pause(75_000);
    t.same(keys(), ['groups-deleted', 'lineages', 'outages']);
  }),
);

t.test('shards are swept too', async (t) => {
  const sharded = await ShardedCluster.start(1);
  const { cluster, admin } = sharded;
  const streams = sharded.on('n1');
  const logs = await cluster.clock.run(streams.shard('s/', { logs: 2 }));
  for (let i = 0; i < 8; i += 1)
    await cluster.clock.run(streams.create(`s/${i}`, { ttlSeconds: 2 }));
  await cluster.clock.pass(5000);
  t.same(await cluster.clock.run(all(streams.list())), []);
  for (const log of logs) {
    const { store } = await cluster.clock.run(openGateway(admin.log(log), settings, {}));
    t.same(
      Array.from(store.entries(), ([key]) => key).filter((key) => !key.includes('session:')),
      ['lineages'],
      'only the lineages and the session of the gateway remain',
    );
  }
});
