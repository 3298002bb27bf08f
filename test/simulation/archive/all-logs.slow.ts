/** `verify` and `restore` take their logs from the catalogue, and can be repeated. */
import t from 'tap';
import { storeFailure, storeRefusal } from '../../../server/archive/object-store.js';
import { loadIdentity } from '../../../server/identity/identity.js';
import { decodeManifest, encodeManifest } from '../../../server/log/backup-manifest.js';
import { storedReplicas } from '../../../server/offline/named-logs.js';
import { resetNode } from '../../../server/offline/set-aside.js';
import { backUp } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { directory } from '../../../testing/simulated-cluster.js';
import { ArchivedLogs } from '../../server/archive/archived-logs.js';

const intact = { default: 'ok', a: 'ok', b: 'ok' };

t.test('a log that only the catalogue lists is reported missing', async (t) => {
  const logs = await ArchivedLogs.start();
  const { site } = logs;
  t.same(await logs.verify(), intact);
  const backup = await backUp(site.cluster, await site.cluster.leader());
  const { key } = await site.info('a');
  site.crash('n1');
  const missing = /^log a is in the catalogue, but missing from/;

  logs.removeObjects('a');
  t.match(await logs.verify(), { ...intact, a: missing });
  await backup.removeTree('/backup/logs');
  t.match(await logs.verify('/backup', backup), { default: 'ok', a: missing, b: /missing/ });
  await backup.removeTree('/backup/log');
  for (const { path } of backup.files()) if (path.includes('checkpoint')) await backup.remove(path);
  t.match(await logs.verify('/backup', backup), { default: /1 problem/ }, 'an empty backup');

  const { disk } = site.cluster.node('n1');
  t.same(await logs.verify(directory, disk), intact);
  await site.run(disk.removeTree(`${directory}/logs/${key}`));
  t.match(await logs.verify(directory, disk), { ...intact, a: missing });
});

t.test('the objects of a deleted log do not stand in for a new log of its name', async (t) => {
  const logs = await ArchivedLogs.start();
  const { site } = logs;
  const old = [...logs.storeOf('a').objects.keys()];
  await site.run(site.admin.logs.delete('a'));
  await site.create('a');
  await site.pass(3000);
  site.crash('n1');
  t.same(await logs.verify(), intact);
  const current = [...logs.storeOf('a').objects.keys()].filter((name) => !old.includes(name));
  logs.removeObjects('a', current);
  t.match(await logs.verify(), { ...intact, a: /another log of that name/ });
  t.same(await logs.restore(new MemoryDisk(), { upTo: 'end' }), ['a']);
  t.same(await logs.restore(new MemoryDisk()), [], 'an older cut is complete');
  t.match(logs.warnings, [/has lost the newest objects of a; a restore uses the older cut/]);
});

t.test('the cut reveals the loss of the newest objects, and its own damage is found', async (t) => {
  const logs = await ArchivedLogs.start();
  const { site } = logs;
  const old = [...logs.storeOf('a').objects.keys()];
  await site.append('a', 'newest');
  await site.pass(3000);
  site.crash('n1');
  const newest = [...logs.storeOf('a').objects.keys()].filter((name) => !old.includes(name));
  const putBack = logs.removeObjects('a', newest);
  t.match(await logs.verify(), { ...intact, a: /but the newest cut needs it up to/ });
  putBack();
  const { objects } = logs.storeOf();
  for (const name of objects.keys())
    if (name.includes('/cut/')) objects.set(name, Buffer.from('x'));
  t.match(await logs.verify(), { ...intact, default: /cut\/.* add --until end/ });
  await t.rejects(logs.restore(new MemoryDisk()), /add --until end/);
  t.same(await logs.restore(new MemoryDisk(), { upTo: 'end' }), []);
});

t.test('after a restore, either lineage of a named log may be the one that is gone', async (t) => {
  const logs = await ArchivedLogs.start();
  const { site } = logs;
  const timeMs = site.cluster.clock.wallMs();
  await site.pass(1000);
  await site.append('a', 'later');
  await site.pass(3000);
  site.crash('n1');
  const old = [undefined, 'a', 'b'].map((log) => ({
    log,
    names: [...logs.storeOf(log).objects.keys()],
  }));
  const first = new MemoryDisk();
  await logs.restore(first);
  await logs.startFrom(first);
  await site.append('a', 'in the new lineage');
  await site.pass(3000);
  site.crash('n1');
  const [, putBackA] = old.map(({ log, names }) => logs.removeObjects(log, names));
  t.same(await logs.verify(), intact);

  const putBackNew = logs.removeObjects('a');
  putBackA?.();
  t.match(await logs.verify(), { ...intact, a: /lists lineage \d+ of log a, which is missing/ });
  t.same(await logs.restore(new MemoryDisk()), ['a'], 'the old lineage lacks entries');
  t.match(logs.failures[0], /use --log a; set --lineage to \d+/);
  logs.removeObjects('a');
  putBackNew();

  const second = new MemoryDisk();
  t.same(await logs.restore(second, { until: { timeMs } }), []);
  await logs.startFrom(second);
  t.same([await site.read('a'), await site.read('b')], [['a'], ['b']]);
});

t.test('a log that the catalogue lacks is restored only if this cluster wrote it', async (t) => {
  const logs = await ArchivedLogs.start();
  const { site } = logs;
  const shard = 'streams-0123abcd-00';
  const catalogue = new Map(logs.storeOf().objects);
  for (const name of [shard, 'foreign']) await site.create(name);
  await site.pass(3000);
  site.crash('n1');
  logs.removeObjects();
  for (const [name, bytes] of catalogue) logs.storeOf().objects.set(name, bytes);
  const { objects } = logs.storeOf('foreign');
  for (const [name, bytes] of objects) {
    if (!name.endsWith('/backup')) continue;
    objects.set(name, encodeManifest({ ...decodeManifest(bytes, name), clusterName: 'other' }));
  }
  const disk = new MemoryDisk();
  const namesOn = async (on: MemoryDisk) =>
    (await storedReplicas(on, directory)).map(({ name }) => name);
  const atCut = new MemoryDisk();
  t.same(await logs.restore(atCut), []);
  t.same(await namesOn(atCut), ['a', 'b']);
  t.same(await logs.restore(disk, { upTo: 'end' }), []);
  t.same(await namesOn(disk), ['a', 'b', shard]);
  await logs.startFrom(disk);
  t.equal((await site.info(shard)).owner, 'streams');
});

t.test('a failed restore starts over, so that all logs come from one moment', async (t) => {
  const logs = await ArchivedLogs.start();
  const { site } = logs;
  const disk = new MemoryDisk();
  const putBack = logs.removeObjects('b');
  t.same(await logs.restore(disk), ['b']);
  await t.rejects(loadIdentity(disk, directory), /did not finish/, 'no node starts on it');
  putBack();
  await site.append('a', 'first');
  await site.append('b', 'second');
  await site.pass(3000);
  t.same(await logs.restore(disk), []);
  await t.rejects(logs.restore(disk), /use an empty directory/, 'it is complete');
  await logs.startFrom(disk);
  t.same(await site.read('a'), ['a', 'first']);
  t.same(await site.read('b'), ['b', 'second']);
  t.same((await site.list()).unregistered, []);
});

t.test('a restore discards only the replicas that it has written', async (t) => {
  const logs = await ArchivedLogs.start();
  const { site } = logs;
  await site.create('later');
  await site.append('later', 'only here');
  site.crash('n1');
  const { disk } = site.cluster.node('n1');
  await site.run(resetNode(disk, directory));
  const whole = { code: 'DIRECTORY_NOT_EMPTY', message: /contains logs\/; .* --log _default/ };
  await t.rejects(logs.restore(disk), whole);
  const tooEarly = { keepsNamedLogs: true, until: { timeMs: 1 } };
  await t.rejects(logs.restore(disk, tooEarly), { code: 'OFFSET_TRIMMED' });
  await t.rejects(logs.restore(disk), whole, 'also after a failed restore of the default log');
  t.same(await logs.restore(disk, { keepsNamedLogs: true }), []);
  await site.start('n1');
  t.same([await site.read('a'), await site.read('later')], [['a'], ['only here']]);
  t.same((await site.list()).unregistered, []);
});

t.test('every request is retried after an outage, and none after a refusal', async (t) => {
  const logs = await ArchivedLogs.start();
  logs.site.crash('n1');
  let requests = 0;
  for (const log of [undefined, 'a', 'b']) {
    logs.storeOf(log).onRequest = (operation, name) => {
      if (++requests % 4 !== 0) throw storeFailure(operation, name, 'SlowDown');
    };
  }
  t.same(await logs.verify(), intact);
  t.same(await logs.restore(new MemoryDisk()), []);
  requests = 0;
  logs.storeOf().onRequest = (operation, name) => {
    requests += 1;
    throw storeRefusal(operation, name, 'InvalidAccessKeyId');
  };
  await t.rejects(logs.restore(new MemoryDisk()), { code: 'CONFIG_INVALID' });
  t.equal(requests, 1);
});
