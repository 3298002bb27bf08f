/** Keys, locks and streams are in the reserved log: they do not touch the entries, and need no operator. */
import t from 'tap';
import type { Client } from '../../../index.js';
import { Machine } from '../../../index.js';
import { add } from '../../machine/machine-fixture.js';
import { all, messagesOf } from '../../streams/simulated-streams.js';
import { firstSeed } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';
import type { Caller } from '../liveness/deployment.js';
import { Deployment } from '../liveness/deployment.js';
import { Application } from '../space/application.js';
import { KiB, MiB } from '../space/small-cluster.js';
import { machineLog, machineStatus } from '../../support/machine-log.js';

const dayMs = 86_400_000;

async function start(size = 1, spares = 0, seed = firstSeed) {
  const site = await Deployment.start({ seed, size }, spares);
  const run = <Value>(work: Promise<Value>) => site.cluster.clock.run(work);
  return { site, cluster: site.cluster, run, caller: await run(site.caller('remote')) };
}

async function textsOf(client: Client): Promise<string[]> {
  return (await all(client.read())).map(({ data }) => data.toString());
}

async function valueOf({ keys }: Caller, key: string): Promise<unknown> {
  return (await keys.get(key))?.value;
}

t.test('a read returns the entry, and nothing of a deleted key', async (t) => {
  const { run, caller } = await start();
  await run(caller.client.append('entry'));
  await run(caller.keys.set('session', 'secret'));
  await run(caller.keys.delete('session'));
  t.same(await run(textsOf(caller.client)), ['entry']);
});

t.test('the only writer appends with expect while it holds a lock', async (t) => {
  const { run, caller, cluster } = await start();
  const { client, locks } = caller;
  let { end } = await run(client.append('first'));
  const write = async (): Promise<void> => {
    for (const text of ['second', 'third']) {
      ({ end } = await client.append(text, { expect: end }));
      // The lock is renewed meanwhile.
      await cluster.sleep(30_000);
    }
  };
  await run(locks.request('writer', write));
  t.same(await run(textsOf(client)), ['first', 'second', 'third']);
});

t.test('the records of another cluster are plain entries when they are imported', async (t) => {
  const staging = await start(1, 0, firstSeed + 1);
  await staging.run(staging.caller.keys.set('mode', 'staging'));
  await staging.run(staging.caller.streams.create('orders'));
  await staging.run(staging.caller.streams.delete('orders'));
  const records = await staging.run(all(machineLog(staging.site.admin).read()));
  const exported = records.map(({ data }) => data);
  t.ok(exported.some((data) => data.includes('staging')));

  const { run, caller } = await start();
  await run(caller.keys.set('mode', 'production'));
  await run(caller.streams.create('orders', { content: [1] }));
  await run(caller.client.append(exported));
  t.equal(await run(valueOf(caller, 'mode')), 'production');
  t.same(await run(messagesOf(caller.streams.read('orders'))), [1]);
  t.same(
    (await run(all(caller.client.read()))).map(({ data }) => data),
    exported,
  );
});

t.test('after one entry, a large key is updated beyond the size of the volume', async (t) => {
  // The full size is that of the defaults.
  const volumeBytes = sized(16, 128) * MiB;
  const node = { segmentBytesMax: volumeBytes / 16 };
  const app = new Application({ seed: firstSeed, diskRoomBytes: volumeBytes, node });
  await app.run(app.open());
  await app.run(app.client.append('entry'));
  for (let update = 0; update < (2 * volumeBytes) / 250_000; update += 1)
    await app.run(app.jobs.keys.set('large', Buffer.alloc(250_000, update)));
  t.same(await app.run(textsOf(app.client)), ['entry']);
  t.same(app.logged, []);
});

t.test('after one entry, a month of updates uses bounded disk space', async (t) => {
  const app = new Application({ seed: firstSeed, node: { segmentBytesMax: 256 * KiB } });
  await app.run(app.open());
  await app.run(app.client.append('entry'));
  let peakBytes = 0;
  for (let day = 0; day < 30; day += 1) {
    for (let key = 0; key < 10; key += 1)
      await app.run(app.jobs.keys.set(`key${key}`, Buffer.alloc(40 * KiB, day)));
    await app.cluster.clock.pass(1000);
    peakBytes = Math.max(peakBytes, app.logBytes);
    if (day % 7 === 6) await app.run(app.close().then(() => app.open()));
    app.jump(dayMs);
  }
  t.ok((await app.run(machineLog(app.client).end())).end > 11 * MiB);
  t.ok(peakBytes < 3 * MiB, `the logs had ${peakBytes} bytes`);
  t.same((await app.run(app.jobs.keys.get('key0')))?.value, Buffer.alloc(40 * KiB, 29));
  t.same(await app.run(textsOf(app.client)), ['entry']);
  t.same(app.logged, []);
});

t.test('keys and streams continue while the default log has no quorum', async (t) => {
  const { site, cluster, run, caller } = await start(3);
  const local = await run(site.caller('local', cluster.node('n2')));
  for (const each of [caller, local]) {
    await run(each.keys.increment('count'));
    await run(each.streams.create(each.name, { content: [1] }));
  }
  await cluster.clock.pass(3000);
  // Other logs have networks of their own.
  cluster.peers.passes = () => false;
  await cluster.clock.pass(10_000);
  await t.rejects(run(caller.client.append('entry', { timeoutMs: 5000 })));
  for (const each of [caller, local]) {
    await run(each.keys.increment('count'));
    await run(each.streams.append(each.name, [2]));
    t.same(await run(messagesOf(each.streams.read(each.name))), [1, 2]);
  }
  t.equal(await run(valueOf(local, 'count')), 4);
  const late = await run(site.caller('late'));
  t.equal((await run(late.keys.increment('count'))).value, 5, 'also for a new process');
});

t.test('keys follow a node that grows to three, replaces a voter and shrinks', async (t) => {
  const { site, cluster, run, caller } = await start(1, 3);
  const { admin } = site;
  const limits = { timeoutMs: 60_000 };
  let count = 0;
  const check = async (voters: readonly string[]): Promise<void> => {
    t.equal((await run(caller.keys.increment('count'))).value, (count += 1));
    const { nodes } = await machineStatus(cluster.node(voters[0] ?? ''));
    t.same(nodes.flatMap(({ id, votes }) => (votes ? id : [])).toSorted(), voters);
  };
  const addLearner = async (id: string): Promise<void> => {
    const node = cluster.node(id);
    const started = site.startNode(node);
    await run(admin.changeMembers({ type: 'add', id, address: node.peerAddress }, limits));
    await run(started);
  };
  const setVoters = async (voters: string[], removed: string[] = []): Promise<void> => {
    await run(admin.changeMembers({ type: 'voters', voters }, limits));
    for (const id of removed) site.kill(cluster.node(id));
    await check(voters);
  };
  await check(['n1']);
  for (const id of ['n2', 'n3']) await addLearner(id);
  await setVoters(['n1', 'n2', 'n3']);
  await addLearner('n4');
  await setVoters(['n2', 'n3', 'n4'], ['n1']);
  await setVoters(['n4'], ['n2', 'n3']);
});

t.test('a named log refuses the kind that it was not first used for', async (t) => {
  const { run, caller } = await start();
  const { client } = caller;
  const open = (name: string) => run(Machine.open(client.log(name), { name: 'sum', apply: add }));
  for (const name of ['entries', 'machines']) await run(client.logs.create(name));
  await run(client.log('entries').append('entry'));
  await t.rejects(open('entries'), { code: 'INVALID_ARGUMENT', message: /holds entries/ });
  t.same(await run(textsOf(client.log('entries'))), ['entry']);

  const machine = await open('machines');
  const refusal = { code: 'INVALID_ARGUMENT', message: /machine/ };
  await t.rejects(run(client.log('machines').append('entry')), refusal, 'before any command');
  t.equal(await run(machine.submit('1')), 1);
  await t.rejects(run(client.log('machines').append('entry')), refusal);
  t.equal((await run(client.logs.list())).machines, undefined, 'the reserved log is not needed');
});
