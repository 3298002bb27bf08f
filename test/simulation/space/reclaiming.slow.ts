/** The log follows the live data of streams and machines, and keeps everything else. */
import t from 'tap';
import type { Test } from 'tap';
import type { Command, LogLogError } from '../../../index.js';
import { Machine } from '../../../index.js';
import { CommandCodec, sessionBytes } from '../../../machine/command.js';
import { all } from '../../streams/simulated-streams.js';
import type { SmallOptions } from './small-cluster.js';
import { churn, isIntact, KiB, MiB, put, reserveBytes, SmallCluster } from './small-cluster.js';
import { appendRecord, machineLog, machineStatus } from '../../support/machine-log.js';

function simulated(options: SmallOptions, body: (t: Test, small: SmallCluster) => Promise<void>) {
  return async (t: Test) => {
    const small = await SmallCluster.start(options);
    await small.run(body(t, small));
  };
}

async function firstOffset({ cluster }: SmallCluster, id = 'n1'): Promise<number> {
  return (await machineStatus(cluster.node(id))).firstOffset;
}

/** `KEY` deletes the key, and `KEY VALUE` sets it. */
function assign({ command, store }: Command): void {
  const [key = '', value] = command.toString().split(' ');
  if (value === undefined) store.delete(key);
  else store.set(key, value);
}

for (const size of [1, 3]) {
  t.test(
    `creating and deleting streams levels off, on ${size} nodes`,
    simulated({ size }, async (t, small) => {
      await put(small.on(), 'kept', 200 * KiB);
      await churn(small.on(), 10 * MiB);
      t.ok(small.peakBytes < 4 * MiB, `at most ${small.peakBytes} bytes`);
      for (const id of small.ids) t.ok(await isIntact(small.on(id), 'kept', 200 * KiB));
      t.same(small.logged, []);
    }),
  );
}

t.test(
  'a job queue that trims levels off',
  simulated({}, async (t, small) => {
    const streams = small.on();
    let handled = 0;
    await streams.create('jobs/mail', { contentType: 'application/json' });
    await streams.consume('mail', { prefix: 'jobs/', trim: true }, ({ messages }) => {
      handled += messages.length;
    });
    for (let i = 0; i < 100; i += 1) {
      const jobs = Array.from({ length: 20 }, () => ({ body: 'x'.repeat(4000) }));
      await streams.append('jobs/mail', jobs);
      await small.cluster.sleep(50);
    }
    await small.cluster.sleep(5000);
    t.equal(handled, 2000);
    t.ok(small.peakBytes < 3 * MiB, `at most ${small.peakBytes} bytes`);
  }),
);

for (const [name, options] of [
  ['by default', {}],
  ['with retention alone', { isOld: true, node: { retainAgeMs: 5000, retainBytes: 256 * KiB } }],
] as const) {
  t.test(
    `deleted data leaves without a further write, ${name}; then nothing is written`,
    simulated(options, async (t, small) => {
      for (let i = 0; i < 20; i += 1) await put(small.on(), `s${i}`, 256 * KiB);
      await small.cluster.sleep(60_000);
      t.ok(small.usedBytes() > 10 * MiB);
      for (let i = 0; i < 20; i += 1) await small.on().delete(`s${i}`);
      await small.cluster.sleep(120_000);
      t.ok(small.usedBytes() < 700 * KiB + reserveBytes, `${small.usedBytes()} bytes remain`);
      const { end } = await machineLog(small.admin).end();
      await small.cluster.sleep(300_000);
      t.equal((await machineLog(small.admin).end()).end, end);
    }),
  );
}

t.test(
  'a little garbage leaves after a while, and growth alone causes no snapshot',
  simulated({}, async (t, small) => {
    await churn(small.on(), 512 * KiB);
    t.equal(await firstOffset(small), 0);
    await small.cluster.sleep(45_000);
    const first = await firstOffset(small);
    t.ok(first > 512 * KiB);
    for (let i = 0; i < 40; i += 1) await put(small.on(), `s${i}`, 128 * KiB);
    await small.cluster.sleep(45_000);
    t.equal(await firstOffset(small), first);
  }),
);

t.test(
  'cursors of consumers and of stopped machines hold the log',
  simulated({}, async (t, small) => {
    const { admin, cluster } = small;
    const machine = await Machine.open(admin, { name: 'idle', apply: assign });
    await machine.submit('a 1');
    await machine.close();
    await churn(small.on(), 2 * MiB);
    const { end } = await machineLog(admin).end();
    await machineLog(admin).cursor('audit').save(end);
    await churn(small.on(), 4 * MiB);
    await cluster.sleep(40_000);
    t.equal(await firstOffset(small), 0);
    t.match((await small.space())?.heldBy, /"machine\/idle" .* until its state machine writes/);
    const again = await Machine.open(admin, { name: 'idle', apply: assign });
    await cluster.sleep(60_000);
    t.equal(again.store.get('a'), '1');
    t.ok((await firstOffset(small)) <= end);
    t.match((await small.space())?.heldBy, `cursor "audit" at offset ${end} holds the log`);
    await machineLog(admin).cursor('audit').remove();
    await cluster.sleep(60_000);
    t.ok(small.usedBytes() < MiB);
  }),
);

t.test(
  'a cursor that is saved while a trim is being prepared is respected',
  simulated({ size: 3 }, async (t, small) => {
    const { admin, cluster } = small;
    const leader = await cluster.leader().catch(() => cluster.node('n1'));
    const signal = new AbortController().signal;
    const { clusterId } = await machineStatus(leader);
    let saved = 0;
    for (let round = 0; round < 12; round += 1) {
      const { to = 0 } = (await machineLog(admin).end()).reclaimed ?? {};
      const writing = churn(small.on(), 1.5 * MiB);
      // The range is recorded just before its trim.
      while (
        ((await leader.service.end({ linearizable: false, clusterId }, signal)).reclaimed?.to ??
          0) === to
      )
        await cluster.sleep(0.1);
      const before = await firstOffset(small, leader.id);
      await leader.service.saveCursor({ name: 'late', offset: before, clusterId }, signal);
      await writing;
      await cluster.sleep(1000);
      const page = await all(machineLog(admin).read({ from: 'start', limit: 1 }));
      if (page.length === 1 && (await firstOffset(small, leader.id)) === before) saved += 1;
      await machineLog(admin).cursor('late').remove();
      await cluster.sleep(2000);
    }
    t.ok(saved > 0, `${saved} trims were withdrawn`);
  }),
);

t.test(
  'entries neither hold the records of machines nor leave with them',
  simulated({}, async (t, small) => {
    const { admin } = small;
    await admin.append('first');
    await churn(small.on(), 6 * MiB);
    await admin.append('second');
    await small.cluster.sleep(45_000);
    t.ok((await firstOffset(small)) > 5 * MiB);
    const entries = await all(admin.read({ verify: true }));
    t.same(
      entries.map(({ data }) => data.toString()),
      ['first', 'second'],
    );
  }),
);

t.test(
  'a slow reader is waited for, and a stalled one is not',
  simulated({}, async (t, small) => {
    const { admin, cluster } = small;
    await churn(small.on(), 512 * KiB);
    let expected = 0;
    const writing = churn(small.on(), 4 * MiB);
    while (expected < 4 * MiB) {
      expected = (await machineLog(admin).readPage({ offset: expected, limit: 1 })).next;
      await cluster.sleep(500);
    }
    await writing;
    await churn(small.on(), 2 * MiB);
    await cluster.sleep(10_000);
    await t.rejects(machineLog(admin).readPage({ offset: expected, limit: 1 }), {
      code: 'OFFSET_TRIMMED',
    });
  }),
);

t.test(
  'replicas that are new, or were away, start from the snapshot',
  simulated({ size: 3 }, async (t, small) => {
    const { cluster } = small;
    const options = { name: 'values', apply: assign };
    const near = await Machine.open(cluster.client('near'), options);
    const far = await Machine.open(cluster.client('far'), options);
    for (const { address } of cluster.nodes) cluster.clients.cut('far', address);
    small.crash('n3');
    await near.submit('a 1');
    await put(small.on(), 'kept', 100 * KiB);
    await churn(small.on(), 4 * MiB);
    await cluster.sleep(45_000);
    t.ok((await firstOffset(small)) > 3 * MiB);
    cluster.clients.heal();
    await small.restart('n3');
    await far.barrier();
    t.equal(far.store.get('a'), '1');
    t.ok(await isIntact(small.on('n3'), 'kept', 100 * KiB));
  }),
);

t.test(
  'a new machine can be opened at any moment of reclaiming',
  simulated({ size: 3 }, async (t, small) => {
    let isWriting = true;
    const writing = churn(small.on(), 24 * MiB).finally(() => (isWriting = false));
    const failures: LogLogError[] = [];
    let count = 0;
    while (isWriting) {
      const name = `m${(count += 1)}`;
      const client = small.cluster.client(name);
      for (const { address } of small.cluster.nodes)
        small.cluster.clients.setDelay(name, address, () => 10);
      // A snapshot would delay closing, and each of these machines holds the log until it is removed.
      await Machine.open(client, { name, apply: assign, snapshotBytes: Infinity }).then(
        (machine) => machine.close(),
        (error: LogLogError) => failures.push(error),
      );
      await small.admin.cursor(`machine/${name}`).remove();
      await client.close();
    }
    await writing;
    t.same(failures, []);
    t.ok(count > 5 && (await firstOffset(small)) > 16 * MiB);
  }),
);

t.test(
  'the snapshots of several machines do not cause each other',
  simulated({}, async (t, small) => {
    const value = 'x'.repeat(500 * KiB);
    for (const name of ['a', 'b', 'c']) {
      const machine = await Machine.open(small.admin, { name, apply: assign });
      for (let i = 0; i < 12; i += 1) await machine.submit(`key${i % 3} ${value}`);
    }
    await small.cluster.sleep(180_000);
    const { end } = await machineLog(small.admin).end();
    await small.cluster.sleep(180_000);
    t.equal((await machineLog(small.admin).end()).end, end);
    t.ok(small.usedBytes() < 10 * MiB, `${small.usedBytes()} bytes`);
  }),
);

t.test(
  'a snapshot whose author has crashed is replaced within seconds',
  simulated({ size: 3 }, async (t, small) => {
    const lost = { session: Buffer.alloc(sessionBytes, 1), number: 1, data: Buffer.alloc(0) };
    await appendRecord(small.admin, new CommandCodec('streams').encode({ kind: 'begin', ...lost }));
    await churn(small.on(), 2 * MiB);
    await small.cluster.sleep(5000);
    t.ok((await firstOffset(small)) > 0);
  }),
);

t.test(
  'an existing cluster deletes nothing until it is told to, and says so',
  simulated({ size: 3, isOld: true }, async (t, small) => {
    const { admin, cluster } = small;
    await put(small.on(), 'kept', KiB);
    await churn(small.on(), 4 * MiB);
    await admin.changeMembers({ type: 'finalize' });
    await cluster.sleep(120_000);
    t.equal(await firstOffset(small), 0);
    t.match(small.logged, [/not being reclaimed .*run 'loglog reclaim'/]);
    await admin.reclaim();
    // The policy is not in the log of the machines, so they find it by polling.
    await cluster.sleep(70_000);
    for (const id of small.ids)
      t.ok(small.usedBytes(id) < MiB + reserveBytes, `${small.usedBytes(id)} bytes`);
    t.ok(await isIntact(small.on('n2'), 'kept', KiB));
  }),
);

t.test(
  'a shard has a size limit only while the cluster has no policy',
  simulated({ isOld: true }, async (t, small) => {
    await small.on().shard('old/', { logs: 1 });
    await small.admin.reclaim();
    await small.on().shard('new/', { logs: 1 });
    const { logs } = await small.admin.logs.list();
    t.same(
      logs.flatMap(({ retention }) => retention.retainBytes ?? []),
      [256 * MiB],
    );
  }),
);

t.test(
  'keepHistory removes the default size limit of a shard, but not a later one',
  simulated({ isOld: true }, async (t, small) => {
    const [shard = ''] = await small.on().shard('old/', { logs: 1 });
    await small.admin.changeMembers({ type: 'finalize' });
    const retentionAfterRestart = async () => {
      small.crash('n1');
      await small.restart('n1', { keepHistory: true });
      await small.cluster.sleep(5000);
      return (await small.admin.logs.list()).logs[0]?.retention;
    };
    t.same(await retentionAfterRestart(), {});
    await small.admin.logs.retain(shard, { retainBytes: 256 * MiB });
    t.same(await retentionAfterRestart(), { retainBytes: 256 * MiB });
  }),
);

t.test(
  'keepHistory on one node keeps all logs whole, also after the option is forgotten',
  simulated({ size: 3 }, async (t, small) => {
    const { admin, cluster } = small;
    small.crash('n3');
    await small.restart('n3', { keepHistory: true });
    const [shard = ''] = await small.on().shard('chats/', { logs: 1 });
    const firstOffsets = async () => {
      const statuses = await Promise.all([machineLog(admin).status(), admin.log(shard).status()]);
      return statuses.map(({ nodes: [node] }) => (node?.reachable ? node.firstOffset : -1));
    };
    await t.rejects(admin.reclaim(), { code: 'CHANGE_REJECTED', message: /n3 runs with keepHist/ });
    small.crash('n3');
    await small.restart('n3');
    await churn(small.on(), 3 * MiB);
    await churn(small.on(), 3 * MiB, 'chats/');
    await cluster.sleep(60_000);
    t.same(await firstOffsets(), [0, 0]);
    t.same((await admin.logs.list()).logs[0]?.retention, {}, 'no limit trims the shard later');
    t.match(await small.space(), { reclaims: false, heldBy: /keeps its whole history/ });
    await admin.reclaim();
    await cluster.sleep(90_000);
    for (const offset of await firstOffsets()) t.ok(offset > 3 * MiB, `${offset}`);
  }),
);
