/** Moves to nodes that cannot store the log. */
import t from 'tap';
import { planDrain } from '../../../common/log-plans.js';
import { LogsCluster } from '../../server/logs/logs-cluster.js';

const entries = Array.from({ length: 30 }, () => 'x'.repeat(50_000));

/** Log `big` on n1 is about to outgrow the disk of n4, which has the log `small`. */
async function start(roomBytes = 1_300_000) {
  const site = await LogsCluster.start(4, { node: { electionTimeoutMs: 3000 } });
  const { key } = await site.create('big', ['n1']);
  await site.create('small', ['n4']);
  const { disk } = site.cluster.node('n4');
  disk.roomBytes = disk.usedBytes + roomBytes;
  await site.pass(1500);
  return { site, key, disk };
}

t.test('a move to a node without space is refused, even just after the log grew', async (t) => {
  const { site, key } = await start();
  await site.append('big', ...entries);
  await t.rejects(site.move('big', ['n4']), {
    code: 'CHANGE_REJECTED',
    message: /cannot move log big: n4 lacks disk space for the log: it has .* and needs 1.4 MiB/,
  });
  t.strictSame(site.storedOn(key), ['n1']);
  await t.resolves(site.append('small', 'entry'));
  const { moves } = planDrain(await site.list(), ['n1', 'n2', 'n3']);
  t.strictSame(moves, [], 'a drain does not plan that move');
});

t.test('moves that fit one by one cannot fill the disk together', async (t) => {
  const { site, key } = await start(3_500_000);
  const twin = await site.create('twin', ['n1']);
  await site.append('big', ...entries);
  await site.append('twin', ...entries);
  site.cluster.peers.cut('n1', 'n4');
  await site.run(site.admin.transfer('n2'));
  await site.change({ type: 'move', key, nodes: ['n4'] });
  await t.rejects(site.change({ type: 'move', key: twin.key, nodes: ['n4'] }), /lacks disk space/);
});

t.test('a log that outgrows its target waits, and can be moved back', async (t) => {
  const { site, key } = await start();
  await site.run(site.admin.transfer('n2'));
  site.cluster.peers.cut('n1', 'n4');
  await site.change({ type: 'move', key, nodes: ['n4'] });
  await site.append('big', ...entries);
  site.cluster.peers.heal();
  await site.pass(4000);
  t.match((await site.info('big')).replicas[0], { node: 'n1', problem: /n4 lacks disk space/ });
  await t.resolves(site.append('small', ...entries.slice(0, 2)), 'other logs on n4 continue');
  await site.append('big', 'during');
  await site.move('big', ['n1']);
  t.strictSame(site.storedOn(key), ['n1']);
  t.equal((await site.read('big')).length, entries.length + 1);
});

for (const [what, roomBytes] of [
  ['during the copy', 1_000_000],
  ['just after the copy', 2_000_000],
] as const) {
  t.test(`a node whose disk fills ${what} does not become a voter`, async (t) => {
    const { site, key, disk } = await start(Infinity);
    await site.append('big', ...entries);
    site.cluster.node('n4').diskDelayMs = () => 50;
    const { usedBytes } = disk;
    await site.change({ type: 'move', key, nodes: ['n4'] });
    await site.cluster.until('the copy to start', () => disk.usedBytes > usedBytes + 200_000);
    disk.roomBytes = usedBytes + roomBytes;
    await site.pass(25_000);
    t.match(await site.info('big'), {
      state: 'moving',
      replicas: [{ node: 'n1', problem: /n4 lacks disk space/ }],
    });
    site.cluster.node('n4').diskDelayMs = null;
    await site.append('big', 'during');
    await site.move('big', ['n1']);
    await site.append('big', 'after');
    t.strictSame((await site.read('big')).slice(entries.length), ['during', 'after']);
    t.strictSame(site.storedOn(key), ['n1']);
  });
}

t.test('a node without space does not become a voter of the default log', async (t) => {
  const site = await LogsCluster.start(4);
  const { disk } = site.cluster.node('n4');
  disk.roomBytes = disk.usedBytes + 100_000;
  await site.pass(1500);
  const replaced = site.admin.changeMembers({ type: 'replace', id: 'n3', by: 'n4' });
  await t.rejects(site.run(replaced), { code: 'CHANGE_REJECTED', message: /n4 lacks disk space/ });
});

t.test('a move can be reversed at any moment', async (t) => {
  const site = await LogsCluster.start(3, { diskDelayMs: () => 2 });
  const { key } = await site.create('a', ['n1']);
  const delaysMs = [0, 60, 120, 140, 160, 180, 200, 220, 240, 280, 400];
  for (const delayMs of delaysMs) {
    await site.change({ type: 'move', key, nodes: ['n3'] });
    await site.pass(delayMs);
    await site.move('a', ['n1']);
    await site.append('a', String(delayMs));
  }
  t.strictSame(await site.read('a'), delaysMs.map(String));
  t.strictSame(site.storedOn(key), ['n1']);
});

t.test('a log is created although one of its three nodes is full', async (t) => {
  const { site } = await start(500_000);
  await site.create('new', ['n1', 'n2', 'n4']);
  await t.resolves(site.append('new', 'entry'));
});
