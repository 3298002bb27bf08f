/** Reclaiming in a process that lives for a moment, or is killed again and again. All options are the defaults. */
import t from 'tap';
import { Machine } from '../../../index.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { queue } from '../../records/job-cluster.js';
import { Application } from './application.js';
import { contentOf, isIntact, KiB, MiB, put } from './small-cluster.js';
import { machineArchive, machineLog, machineStatus } from '../../support/machine-log.js';

/** With segments of 1 MiB, the minimum garbage of a snapshot has that size too. */
const segmentBytesMax = MiB;
const liveCount = 3;
const liveBytes = liveCount * MiB;

/** A snapshot, the garbage that makes the next one due, that one until the other machines follow, and two segments. */
const usualBytes = 3 * liveBytes + 2 * MiB;

const heldWarning = /^disk space is not being reclaimed/;

/** A snapshot takes several times as long as a run that appends a little. */
async function start(use: (app: Application) => Promise<unknown> = async () => {}, node = {}) {
  const app = new Application({
    node: { segmentBytesMax, ...node },
    diskDelayMs: (operation) => (operation === 'write' ? 5 : 0),
    archiveDeleteDelayMs: 1000,
  });
  await session(app, async () => {
    for (let i = 0; i < liveCount; i += 1) await put(app.streams, `live/${i}`, MiB);
    await use(app);
  });
  return app;
}

/** Returns how long closing has taken. */
async function session(app: Application, work: () => Promise<unknown>): Promise<number> {
  const { clock } = app.cluster;
  await app.run(app.open());
  await app.run(work());
  const startMs = clock.monotonicMs();
  await app.run(app.close());
  return clock.monotonicMs() - startMs;
}

async function churn({ streams }: Application, bytes: number): Promise<void> {
  await put(streams, 'scratch', bytes);
  await streams.delete('scratch');
}

async function useEverything(app: Application): Promise<void> {
  await app.jobs.add({ id: 'first', data: JSON.stringify('x'.repeat(100 * KiB)) });
  await (await app.openMachine('own')).submit(`key=${'x'.repeat(100 * KiB)}`);
}

async function isComplete(app: Application): Promise<boolean> {
  app.loseStores();
  await app.run(app.open());
  const paths = Array.from({ length: liveCount }, (_, i) => `live/${i}`);
  const checks = paths.map((path) => isIntact(app.streams, path, MiB));
  return (await app.run(Promise.all(checks))).every(Boolean);
}

t.test('short runs keep the log small', async (t) => {
  const app = await start(useEverything);
  let peakBytes = 0;
  for (let run = 0; run < 24; run += 1) {
    await session(app, () => Promise.all([app.openMachine('own'), churn(app, MiB)]));
    peakBytes = Math.max(peakBytes, app.logBytes);
  }
  t.ok(peakBytes < usualBytes, `the log had ${peakBytes} bytes`);
  t.same(app.logged, []);
  t.ok(await isComplete(app));
  t.ok(await app.run(app.jobs.read('job', { queue, id: 'first' })));
  t.ok((await app.run(app.openMachine('own'))).store.has('key'));
});

t.test('a script that ends at once still loads the jobs that hold the log', async (t) => {
  const app = await start((app) => app.jobs.add({}));
  app.storeOpenMs = 300;
  for (let run = 0; run < 12; run += 1) await session(app, () => churn(app, MiB));
  t.ok(app.logBytes < usualBytes, `the log has ${app.logBytes} bytes`);
});

t.test('idle runs write no snapshots, although they forget those of other machines', async (t) => {
  const app = await start(async (app) => {
    for (const name of ['a', 'b']) {
      const machine = await app.openMachine(name);
      for (let i = 0; i < liveCount; i += 1) await machine.submit(`${i}=${'x'.repeat(MiB)}`);
    }
    await churn(app, MiB);
  });
  const ends: number[] = [];
  for (let run = 0; run < 8; run += 1) {
    await session(app, async () => {
      await Promise.all(['a', 'b'].map((name) => app.openMachine(name)));
      ends.push((await machineLog(app.client).end()).end);
    });
  }
  t.ok((ends[7] ?? Infinity) - (ends[3] ?? 0) < 20 * KiB, `the log ended at ${ends.join()}`);
});

t.test('a short run says which machine it lacks', async (t) => {
  const app = await start(useEverything);
  for (let run = 0; run < 12; run += 1) await session(app, () => churn(app, MiB));
  t.match(app.logged.at(-1), heldWarning);
  t.match(app.logged.at(-1), 'machine/own');
  for (let run = 0; run < 2; run += 1) await session(app, () => app.openMachine('own'));
  t.ok(app.logBytes < usualBytes, `a run with the machine leaves ${app.logBytes} bytes`);
});

t.test('a process that exits without closing keeps the log small', async (t) => {
  const app = await start();
  let peakBytes = 0;
  for (let run = 0; run < 26; run += 1) {
    await app.run(app.open());
    await app.run(churn(app, MiB));
    app.kill();
    peakBytes = Math.max(peakBytes, app.logBytes);
    await app.cluster.clock.pass(1000);
  }
  t.ok(peakBytes < 2 * usualBytes, `the log had ${peakBytes} bytes`);
  t.ok(await isComplete(app));
});

t.test('a process that exits without closing says which machine it lacks', async (t) => {
  const app = await start(useEverything);
  for (let run = 0; run < 20; run += 1) {
    await app.run(app.open());
    await app.run(churn(app, MiB));
    app.kill();
  }
  t.match(app.logged.at(-1), heldWarning);
});

t.test('with small segments, garbage that needs no snapshot yet causes no warning', async (t) => {
  const app = new Application({ node: { segmentBytesMax: 64 * KiB } });
  await session(app, async () => (await app.openMachine('own')).submit('key=value'));
  for (let run = 0; run < 3; run += 1) {
    await app.run(app.open());
    await app.run(churn(app, 400 * KiB));
    app.kill();
  }
  await session(app, async () => {});
  t.same(
    app.logged.filter((line) => heldWarning.test(line)),
    [],
  );
});

t.test('snapshots that are killed again and again do not fill the disk', async (t) => {
  const app = await start();
  const { clock } = app.cluster;
  await app.run(app.open());
  await app.run(churn(app, MiB));
  await app.run(put(app.streams, 'scratch', 1));
  for (let i = 0; i < 3; i += 1) await app.run(app.streams.append('scratch', contentOf('', MiB)));
  await app.run(app.streams.delete('scratch'));
  app.kill();
  const initialBytes = app.logBytes;
  for (let run = 0; run < 20; run += 1) {
    const [before, endMs] = [app.logBytes, clock.monotonicMs() + 1000];
    app.open().catch(() => undefined);
    while (app.logBytes < before + MiB && clock.monotonicMs() < endMs) await clock.pass(5);
    app.kill();
    app.jump(30_000);
  }
  const copies = (app.logBytes - initialBytes) / liveBytes;
  t.ok(copies > 2 && copies < 4.5, `the attempts took ${copies} times the state`);
  t.match(app.logged.at(-1), /snapshots of machine streams were interrupted/);
  app.jump(1_800_000);
  await session(app, async () => {});
  t.ok(app.logBytes < liveBytes + 2 * MiB, `${app.logBytes} bytes remain after the crashes`);
  t.ok(await isComplete(app));
});

t.test('the trim advances in runs that are killed after a few reads', async (t) => {
  const cluster = await SimulatedCluster.start({
    size: 1,
    node: { segmentBytesMax, keepHistory: true },
  });
  const { clock } = cluster;
  const [node, client] = [cluster.node('n1'), cluster.client()];
  const machine = await clock.run(Machine.open(client, { name: 'own', apply() {} }));
  for (let i = 0; i < 96; i += 1) await clock.run(machine.submit(Buffer.alloc(256 * KiB)));
  await clock.run(machineLog(client).cursor('reader').save(0));
  await clock.run(machine.snapshot());
  await clock.run(machine.close());

  /** The process is killed when it has read 16 times. */
  const crashLoop = async (afterStart?: () => Promise<void>) => {
    let status = await machineStatus(node);
    for (let run = 0; run < 16; run += 1) {
      node.kill();
      node.diskDelayMs = null;
      await clock.run(node.start({ keepHistory: false, recentBytesMax: MiB }));
      let reads = 0;
      node.diskDelayMs = (operation) => (operation === 'read' ? Math.sign((reads += 1)) * 5 : 0);
      if (run === 0) await clock.run(afterStart?.() ?? Promise.resolve());
      for (let ms = 0; reads < 16 && ms < 2000; ms += 5) await clock.pass(5);
      status = await machineStatus(node);
    }
    return status;
  };
  await crashLoop(() => client.reclaim());
  const { firstOffset } = await crashLoop(() => machineLog(client).cursor('reader').remove());
  t.ok(firstOffset > 8 * MiB, `the log begins at ${firstOffset}`);
});

for (const ending of ['stays open', 'closes', 'is killed'] as const) {
  t.test(`a large deletion is reclaimed without a write, if the process ${ending}`, async (t) => {
    const app = await start(async (app) => {
      await useEverything(app);
      await put(app.streams, 'large', 1);
      for (let i = 0; i < 12; i += 1) await app.streams.append('large', contentOf('', MiB));
    });
    await app.run(app.open());
    await app.run(app.openMachine('own'));
    await app.run(app.streams.delete('large'));
    if (ending === 'stays open') await app.cluster.clock.pass(60_000);
    else {
      if (ending === 'closes') await app.run(app.close());
      else app.kill();
      for (let run = 0; run < 3; run += 1) await session(app, () => app.openMachine('own'));
    }
    t.ok(app.logBytes < liveBytes + 2 * MiB, `the log has ${app.logBytes} bytes`);
  });
}

t.test('closing waits for a snapshot for a bounded time', async (t) => {
  /** How long a machine with garbage takes to close, if `then` happens 10 ms into that. */
  async function closeMs(then: (node: SimulatedNode) => void, bytes = 512 * KiB): Promise<number> {
    const cluster = await SimulatedCluster.start({
      size: 1,
      node: { segmentBytesMax },
      diskDelayMs: () => 5,
    });
    const { clock } = cluster;
    const machine = await clock.run(Machine.open(cluster.client(), { name: 'own', apply() {} }));
    await clock.run(machine.submit(Buffer.alloc(bytes)));
    const startMs = clock.monotonicMs();
    clock.after(10, () => then(cluster.node('n1')));
    const closing = machine.close();
    await t.rejects(machine.submit(''), { code: 'CLOSED' });
    await clock.run(closing);
    return clock.monotonicMs() - startMs;
  }
  t.ok((await closeMs((node) => node.crash(), 10)) < 10, 'without garbage');
  t.ok((await closeMs((node) => node.crash())) < 3500, 'without a leader');
  const slowMs = await closeMs((node) => node.slow(() => 1100));
  t.ok(slowMs >= 5000 && slowMs < 6000, `${slowMs} ms over a slow link`);
});

t.test('short runs evict, and expire the archive', async (t) => {
  const archive = 's3://bucket/cron';
  const hourMs = 3_600_000;
  const app = await start(undefined, { archive, archiveRetainAgeMs: hourMs });
  await session(app, async () => {
    await app.streams.create('gone');
    await app.streams.append('gone', Buffer.from('secret'));
    await app.streams.delete('gone');
  });
  const { objects } = app.cluster.objectStore(machineArchive(archive));
  const hasSecret = () => [...objects.values()].some((bytes) => bytes.includes('secret'));
  t.ok(hasSecret());
  for (let run = 0; run < 8; run += 1) {
    app.jump(hourMs / 2);
    await session(app, () => churn(app, MiB));
  }
  t.notOk(hasSecret());
  t.ok(app.logBytes < usualBytes, `the disk has ${app.logBytes} bytes`);
});
