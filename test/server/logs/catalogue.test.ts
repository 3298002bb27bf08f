import t from 'tap';
import type { LogChange } from '../../../proto/logs.js';
import { logsMax, replicasPerNodeMax } from '../../../proto/logs.js';
import { deletionDelayMs } from '../../../server/node/logs/hosted-replica.js';
import { LogsCluster, signal } from './logs-cluster.js';

const large = Array.from({ length: 20 }, (_, i) => String(i).padEnd(20_000));

t.test('logs are separate, and stored only on their nodes', async (t) => {
  const site = await LogsCluster.start(6);
  const [a, b] = [await site.create('a'), await site.create('b')];
  await site.append('a', 'one', 'two');
  await site.append('b', 'three');
  t.strictSame([await site.read('a'), await site.read('b')], [['one', 'two'], ['three']]);
  t.strictSame(site.storedOn(a.key), ['n1', 'n2', 'n3']);
  t.strictSame(site.storedOn(b.key), ['n4', 'n5', 'n6']);
  t.equal((await site.create('a')).id, a.id, 'creation is idempotent');
  const { service } = site.cluster.node('n1');
  await t.rejects(service.status({ clusterId: String(b.id) }, signal), {
    code: 'NOT_LEADER',
    leader: { id: 'n4', address: 'to-n4' },
  });

  site.crash('n1', 'n2', 'n3', 'n4', 'n5', 'n6');
  await site.start('n4', 'n5');
  await site.append('b', 'four');
  t.strictSame(await site.read('b'), ['three', 'four'], 'b restarts without the default log');
});

t.test('an invalid change is rejected and writes nothing', async (t) => {
  const site = await LogsCluster.start(4);
  const { key } = await site.create('a');
  site.crash('n4');
  await site.pass(1000);
  const { end } = await site.run(site.admin.end());
  const create = { type: 'create', name: 'b' } as const;
  const cases: [LogChange, string, RegExp][] = [
    [{ ...create, name: '../b' }, 'INVALID_ARGUMENT', /log name/],
    [{ ...create, replicaCount: 2 }, 'INVALID_ARGUMENT', /1, 3 or 5/],
    [{ ...create, replicaCount: 5 }, 'CHANGE_REJECTED', /only 3/],
    [{ ...create, nodes: ['n1', 'n1', 'n2'] }, 'INVALID_ARGUMENT', /distinct/],
    [{ ...create, nodes: ['n9'] }, 'UNKNOWN_NODE', /n1, n2, n3, n4/],
    [{ ...create, nodes: ['n4'] }, 'UNAVAILABLE', /n4 is unreachable/],
    [{ ...create, owner: 'streams' }, 'UNAVAILABLE', /n1 does not run streams/],
    [{ ...create, retention: { retainBytes: 1 } }, 'INVALID_ARGUMENT', /at least 65536/],
    [{ ...create, retention: { archiveRetainAgeMs: 1000 } }, 'CHANGE_REJECTED', /--archive/],
    [{ ...create, name: 'a', replicaCount: 1 }, 'CHANGE_REJECTED', /logs move/],
    [{ ...create, name: 'a', retention: { retainAgeMs: 1000 } }, 'CHANGE_REJECTED', /logs retain/],
    [{ type: 'move', key, nodes: [] }, 'INVALID_ARGUMENT', /got 0/],
    [{ type: 'delete', key: 'other' }, 'UNKNOWN_LOG', /no log/],
  ];
  for (const [change, code, message] of cases)
    await t.rejects(site.change(change), { code, message });
  for (const change of [
    { type: 'remove', id: 'n3' },
    { type: 'replace', id: 'n3', by: 'n4' },
    { type: 'voters', voters: ['n1'] },
  ] as const) {
    await t.rejects(site.run(site.admin.changeMembers(change)), /still holds replicas of a/);
    await t.rejects(
      site.use('a', (log) => log.changeMembers(change)),
      /loglog logs move/,
    );
  }
  await t.rejects(
    site.run(site.admin.changeMembers({ type: 'voters', voters: ['n1'] })),
    /run 'loglog logs move a n1'/,
  );
  t.equal((await site.run(site.admin.end())).end, end);
});

t.test('the logs of a node and of the cluster are limited', async (t) => {
  const site = await LogsCluster.start(3);
  const create = (i: number, node: string) =>
    site.change({ type: 'create', name: `log${i}`, nodes: [node] });
  for (let i = 0; i < replicasPerNodeMax; i += 1) await create(i, 'n1');
  await t.rejects(create(99, 'n1'), { code: 'CHANGE_REJECTED', limit: replicasPerNodeMax });
  for (let i = replicasPerNodeMax; i < logsMax; i += 1) await create(i, 'n2');
  await t.rejects(create(99, 'n3'), { code: 'CHANGE_REJECTED', limit: logsMax });
});

t.test('a deleted log keeps its files for an hour, and its name can be reused', async (t) => {
  const site = await LogsCluster.start(1);
  const { key } = await site.create('a');
  const old = site.admin.log('a');
  await site.run(old.append('old'));
  await site.change({ type: 'delete', key });
  await site.create('a');
  await site.change({ type: 'delete', key });
  await t.rejects(site.run(old.append('late')), { code: 'UNKNOWN_LOG' });
  t.strictSame(await site.read('a'), []);
  site.crash('n1');
  site.cluster.clock.advance(deletionDelayMs - 20_000);
  await site.start('n1');
  await site.pass(5000);
  t.strictSame(site.storedOn(key), ['n1']);
  await site.pass(20_000);
  t.strictSame(site.storedOn(key), []);
});

t.test('a stalled creation starts over on other nodes', async (t) => {
  const site = await LogsCluster.start(4);
  site.cluster.node('n1').disk.full = true;
  const first = await site.change({ type: 'create', name: 'a' });
  await site.pass(500);
  site.crash('n3');
  site.cluster.node('n1').disk.full = false;
  await site.pass(5000);
  const { state, id } = await site.info('a');
  t.strictSame([state, id], ['creating', undefined]);
  const second = await site.create('a');
  t.not(second.key, first?.key);
  t.strictSame(second.nodes, ['n1', 'n2', 'n4']);
});

t.test('retention is per log, and the catalogue survives trimming', async (t) => {
  const retention = { retainBytes: 65_536 };
  const site = await LogsCluster.start(3, { node: retention });
  await site.run(site.admin.logs.create('short', { retention }));
  const { key } = await site.create('long');
  await site.append('short', ...large);
  await site.append('long', ...large);
  for (const text of large) await site.run(site.admin.append(text));
  site.crash('n3');
  site.cluster.node('n3').disk.wipe();
  await site.start('n3');
  await site.pass(8000);
  t.ok((await site.cluster.node('n3').status()).firstOffset > 0);
  t.strictSame(site.storedOn(key), ['n1', 'n2', 'n3']);
  t.ok((await site.read('short')).length <= 6);
  t.equal((await site.read('long')).length, 20);
  await site.change({ type: 'retain', key, retention });
  await site.pass(8000);
  t.ok((await site.read('long')).length <= 6);
});

t.test('each log has its own archive, from which a moved replica serves old entries', async (t) => {
  const site = await LogsCluster.start(2, {
    node: { archive: 's3://b/p', archiveIntervalMs: 1000 },
  });
  await site.run(site.admin.logs.create('a', { retention: { retainBytes: 65_536 } }));
  await site.append('a', ...large);
  await site.pass(5000);
  await site.move('a', ['n2']);
  const [status] = (await site.use('a', (log) => log.status())).nodes;
  t.match(status, { id: 'n2', archive: { url: 's3://b/p/logs/a' } });
  t.ok(status?.reachable && status.archive?.localOffset);
  t.strictSame(await site.read('a'), large);
});

t.test('logs that fill the disk together can still be trimmed', async (t) => {
  const site = await LogsCluster.start(1, { diskRoomBytes: 3 * 2 ** 20 });
  const names = ['a', 'b', 'c'];
  for (const name of names) await site.create(name);
  await site.pass(1500);
  const fill = async (name: string) => {
    const log = site.admin.log(name);
    for (;;) await log.append(Buffer.alloc(20_000), { timeoutMs: 2000 });
  };
  await site.run(Promise.all(names.map((name) => t.rejects(fill(name), /loglog trim/))));
  await site.use('a', async (log) => log.trim((await log.end()).end));
  await t.resolves(site.append('b', 'fits again'));
});

t.test('a failed write of a named log stops the node', async (t) => {
  const site = await LogsCluster.start(3);
  await site.create('a');
  await site.pass(1000);
  const node = site.cluster.node('n2');
  node.disk.failWrite(1, 'EIO');
  await site.append('a', 'entry');
  await site.pass(100);
  t.equal(node.failure?.code, 'DISK_FAILED');
});

t.test('a retention change reopens replicas that are in the middle of a trim', async (t) => {
  const site = await LogsCluster.start(1);
  const { key } = await site.create('a');
  const node = site.cluster.node('n1');
  await site.append('a', ...large);
  // Only the creation of a base file is slow, so the old replica outlasts its stop.
  let isSavingBase = false;
  node.diskDelayMs = () => {
    const before = isSavingBase;
    isSavingBase = node.disk.files().some(({ path }) => /base.*unfinished/.test(path));
    return isSavingBase && !before ? 500 : 0;
  };
  await site.change({ type: 'retain', key, retention: { retainBytes: 65_536 } });
  await site.cluster.until('a trim', () => isSavingBase);
  await site.change({ type: 'retain', key, retention: {} });
  await site.append('a', 'last');
  await site.pass(3000);
  t.equal(node.failure, null);
  t.equal((await site.read('a')).at(-1), 'last');
});
