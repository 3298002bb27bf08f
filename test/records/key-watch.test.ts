/** `keys.watch` on a simulated cluster, and across the owners of a directory. */
import { getEventListeners } from 'node:events';
import t from 'tap';
import { deferred } from '../../common/call-scope.js';
import { feedBytesMax } from '../../records/service/key-feeds.js';
import { backUp, restore } from '../../testing/disaster-recovery.js';
import { SimulatedDirectory } from '../embed/directory/simulated-directory.js';
import { firstSeed } from '../support/seeds.js';
import { simulated } from './simulated.js';
import { Watcher } from './watcher.js';
import { machineLog } from '../support/machine-log.js';

simulated('it yields the entries, and then changes, deletions and expiries', async (t, jobs) => {
  const { keys } = jobs.outside();
  await Promise.all([keys.set('flag/b', 2), keys.set('flag/a', 1), keys.set('flags', 0)]);
  await keys.set('flag/expired', 0, { ttlMs: 100 });
  await jobs.cluster.sleep(200);
  const watcher = new Watcher(jobs.on('n2'), 'flag/');
  const steps = [
    () => jobs.cluster.sleep(500),
    () => keys.set('flag/a', null),
    () => keys.delete('flag/b'),
    () => keys.set('other', 1),
    () => keys.increment('flag/c', { ttlMs: 3000 }),
  ];
  for (const step of steps) await step().then(() => jobs.cluster.sleep(100));
  t.same(watcher.changes.splice(0), [
    'flag/a=1',
    'flag/b=2',
    'flag/a=null',
    'flag/b gone',
    'flag/c=1',
  ]);
  await jobs.cluster.sleep(2800);
  t.same(watcher.changes, []);
  await jobs.cluster.sleep(500);
  t.same(watcher.changes, ['flag/c gone'], 'an expiry is reported within 400 ms in an idle log');
});

simulated('it starts with the unawaited writes of its process', async (t, jobs) => {
  const process = jobs.outside();
  await process.keys.set('k', 1);
  void process.keys.set('k', 2);
  void process.keys.update<number>('k', (value = 0) => value + 1);
  const watcher = new Watcher(process, '');
  await jobs.cluster.sleep(500);
  t.same(watcher.changes, ['k=3']);
});

simulated('an idle watch writes nothing, and its feed ends with it', async (t, jobs) => {
  const process = jobs.on('n1');
  await process.keys.set('a', 1);
  const watcher = new Watcher(process, '');
  await jobs.cluster.sleep(1000);
  const { end } = await machineLog(jobs.admin).end();
  const open = async () => (await process.jobs.read(['keyChanges', { prefix: '' }])) as object;
  const before = await open();
  await jobs.cluster.sleep(100_000);
  t.equal((await machineLog(jobs.admin).end()).end, end);
  t.same(await open(), before, 'the feed of a waiting watcher stays');
  watcher.controller.abort();
  await watcher.ended;
  await jobs.cluster.sleep(90_000);
  t.notSame(await open(), before);
  t.equal(watcher.failure, undefined);
});

simulated('a stalled consumer is not buffered for, and then catches up', async (t, jobs) => {
  const process = jobs.on('n1');
  const { keys } = process;
  const hot = 'h'.repeat(1000);
  await Promise.all([keys.set('a', 1), keys.set('b', 1)]);
  const watcher = new Watcher(process, '');
  await jobs.cluster.sleep(500);
  const stall = deferred<void>();
  watcher.pause = () => stall.promise;
  await keys.set('c', 1);
  await jobs.cluster.sleep(100);
  await keys.delete('a');
  const { value: start } = (await process.jobs.read(['keyChanges', { prefix: '' }])) as never;
  const count = Math.ceil(feedBytesMax / hot.length);
  await Promise.all(Array.from({ length: count }, (_, index) => keys.set(hot, index)));
  const { value: later } = (await process.jobs.read([
    'keyChanges',
    { prefix: '', ...Object(start) },
  ])) as never;
  t.notOk('items' in later, 'the feed has dropped the oldest changes');
  stall.resolve();
  await jobs.cluster.sleep(500);
  t.same(watcher.changes, ['a=1', 'b=1', 'c=1', `${hot}=${count - 1}`, 'a gone']);
});

simulated('it outlasts a long outage, and follows a restore', async (t, jobs) => {
  const { cluster } = jobs;
  const process = jobs.outside();
  await Promise.all([process.keys.set('kept', 1), process.keys.set('deleted', 1)]);
  await process.keys.set('changed', 'saved');
  const watcher = new Watcher(process, '');
  await cluster.sleep(1000);
  const backup = await backUp(cluster, cluster.node('n1'));
  await Promise.all([process.keys.set('changed', 'lost'), process.keys.delete('deleted')]);
  await process.keys.set('added', 1);
  await cluster.sleep(1000);
  for (const id of jobs.ids) jobs.crash(id);
  watcher.changes.length = 0;
  watcher.mayGoBack = true;
  await cluster.sleep(120_000);
  await restore(cluster, cluster.node('n1'), backup);
  await jobs.restart('n1', { isAlone: true, losesStore: true });
  await cluster.sleep(20_000);
  t.equal(watcher.failure, undefined);
  t.same(watcher.changes, ['changed="saved"', 'deleted=1', 'added gone']);
});

simulated('how a watch ends', async (t, jobs) => {
  const process = jobs.outside();
  const watchers = [0, 1, 2].map(() => new Watcher(process, ''));
  await jobs.cluster.sleep(1000);
  watchers[0]?.controller.abort(new DOMException('late', 'TimeoutError'));
  watchers[1]?.controller.abort();
  process.jobs.endFollowers();
  await Promise.all(watchers.map(({ ended }) => ended));
  t.match(
    watchers.map(({ failure }) => failure),
    [{ code: 'DEADLINE' }, undefined, undefined],
  );
  const last = new Watcher(process, '');
  await process.keys.set('a', 1);
  await jobs.cluster.sleep(100);
  await process.jobs.close(1000);
  await last.ended;
  t.same([last.changes, last.failure], [['a=1'], undefined]);
  await t.rejects(process.keys.watch().next(), { code: 'CLOSED' });
  for (const args of [[7], ['a', { follow: true }], ['a', { signal: 1 }]])
    await t.rejects(process.keys.watch(...(args as [])).next(), { code: 'INVALID_ARGUMENT' });
});

for (const how of ['closes', 'is killed'])
  t.test(`a watch continues when the owner ${how}`, async (t) => {
    const world = await SimulatedDirectory.start(firstSeed, 1);
    const test = async () => {
      const [owner, app, writer] = [await world.open(), await world.open(), await world.open()];
      const { keys } = writer.jobs;
      await Promise.all(['a', 'b', 'permanent'].map((key) => keys.set(key, 1)));
      const watcher = new Watcher(app.jobs, '');
      await world.cluster.sleep(500);
      watcher.changes.length = 0;
      if (how === 'closes') await owner.close();
      else owner.process.kill();
      await Promise.all([keys.set('a', 2), keys.delete('b')]);
      await world.cluster.sleep(2000);
      await watcher.checkView();
      t.same(watcher.changes, ['a=2', 'b gone']);
    };
    await world.cluster.clock.run(test());
  });

// Node.js searches the listeners of a signal whenever one is added or removed.
simulated('watches and calls share one listener on each signal', async (t, jobs) => {
  const process = jobs.outside();
  const controller = new AbortController();
  const { signal } = controller;
  const listeners = () =>
    [signal, process.jobs.following].map((each) => getEventListeners(each, 'abort').length);
  const names = Array.from({ length: 100 }, (_, index) => `${index}/`);
  const steps = names.map((name) => process.keys.watch(name, { signal }).next());
  const reads = names.map((name) => process.keys.get(name, { signal }));
  t.same(listeners(), [1, 1]);
  await Promise.all(reads);
  controller.abort();
  t.same(
    await Promise.all(steps),
    names.map(() => ({ done: true, value: undefined })),
  );
  t.same(listeners(), [0, 0]);
});

simulated(
  'onCaughtUp follows the initial entries, of which a cache keeps no deleted one',
  async (t, jobs) => {
    const [{ keys }, other] = [jobs.outside(), jobs.on('n2').keys];
    const names = Array.from({ length: 1200 }, (_, index) => `k/${1000 + index}`);
    await Promise.all(names.map((name) => other.set(name, 1)));
    const cache = new Set<string>();
    const sizes: number[] = [];
    for await (const { key, value } of keys.watch('k/', {
      onCaughtUp: () => sizes.push(cache.size),
    })) {
      if (value === undefined) cache.delete(key);
      else cache.add(key);
      if (value === undefined) break;
      // One key is in the page that has been read, and one in the next.
      if (cache.size === 1) await Promise.all([other.delete('k/1001'), other.delete('k/2199')]);
    }
    t.same(sizes, [1199]);
    t.same(
      names.filter((name) => !cache.has(name)),
      ['k/1001', 'k/2199'],
    );
  },
);

simulated(
  'onCaughtUp is called without entries, and return ends an idle watch',
  async (t, jobs) => {
    const { keys } = jobs.outside();
    const caughtUp = deferred<void>();
    const watch = keys.watch('', { onCaughtUp: () => caughtUp.resolve() });
    const step = watch.next();
    await caughtUp.promise;
    await jobs.cluster.sleep(1000);
    t.same([(await watch.return()).done, (await step).done], [true, true]);
    await t.rejects(keys.watch('', { onCaughtUp: () => JSON.parse('{') }).next(), SyntaxError);
    await keys.set('k', 1);
    const suspended = keys.watch();
    await suspended.next();
    await t.rejects(suspended.throw(new Error('thrown')), /thrown/);
  },
);
