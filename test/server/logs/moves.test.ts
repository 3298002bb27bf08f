import t from 'tap';
import { nextTransfer } from '../../../server/node/logs/leader-balance.js';
import { fc } from '../../support/seeds.js';
import { LogsCluster } from './logs-cluster.js';

t.test('a log moves to other nodes and back, and changes its size', async (t) => {
  const site = await LogsCluster.start(6);
  const { key } = await site.create('a');
  const log = site.admin.log('a');
  const targets = ['n4,n5,n6', 'n1,n2,n3', 'n5', 'n1', 'n1,n2,n3,n4,n6'];
  for (const target of targets) {
    await site.move('a', target.split(','));
    await site.run(log.append(target));
    t.equal(site.storedOn(key).join(), target);
  }
  t.strictSame(await site.read('a'), targets);
});

t.test('a blocked move keeps the old replica, says why, and can be cancelled', async (t) => {
  const site = await LogsCluster.start(4);
  const { key } = await site.create('a', ['n1']);
  await site.append('a', 'entry');
  await site.change({ type: 'move', key, nodes: ['n4'] });
  site.crash('n4');
  await site.pass(5000);
  t.match(await site.info('a'), {
    state: 'moving',
    replicas: [
      { node: 'n1', problem: /n4 does not respond/ },
      { node: 'n4', running: false },
    ],
  });
  await site.move('a', ['n1']);
  await site.start('n4');
  await site.pass(3000);
  t.strictSame(site.storedOn(key), ['n1']);
  t.strictSame(await site.read('a'), ['entry']);
});

t.test('a dead node is drained and removed', async (t) => {
  const site = await LogsCluster.start(4);
  await site.create('a', ['n2', 'n3', 'n4']);
  await site.append('a', 'entry');
  site.crash('n4');
  await site.move('a', ['n1', 'n2', 'n3']);
  await site.run(site.admin.changeMembers({ type: 'remove', id: 'n4' }));
  site.crash('n2');
  t.strictSame(await site.read('a'), ['entry']);
});

t.test('leaders are spread again after a restart, except one that was chosen', async (t) => {
  const site = await LogsCluster.start(3);
  for (const name of 'abcdef') await site.create(name);
  await site.run(site.cluster.node('n1').stop());
  await site.start('n1');
  await site.pass(10_000);
  t.strictSame(await site.leaderCounts(), [2, 2, 2]);
  for (const name of 'abcd') await site.use(name, (log) => log.transfer('n3'));
  await site.pass(10_000);
  t.strictSame(await site.leaderCounts(), [1, 1, 4]);
});

t.test('transfers end at the best possible spread', async (t) => {
  const nodes = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6'];
  const cost = (leaders: string[]) =>
    nodes.reduce((sum, id) => sum + leaders.filter((each) => each === id).length ** 2, 0);
  const best = ([first, ...rest]: string[][], leaders: string[] = []): number =>
    first ? Math.min(...first.map((id) => best(rest, [...leaders, id]))) : cost(leaders);
  const placements = fc.array(fc.shuffledSubarray(nodes, { minLength: 1, maxLength: 3 }), {
    maxLength: 9,
  });
  const converges = (placed: string[][]) => {
    const leaders = placed.map(([first]) => String(first));
    for (let step = 0; step < 50; step += 1) {
      const transfer = nextTransfer(
        placed.map((voters, i) => ({
          key: String(i),
          leader: String(leaders[i]),
          successors: voters.filter((id) => id !== leaders[i]),
        })),
      );
      if (transfer === undefined) return cost(leaders) === best(placed);
      leaders[Number(transfer.key)] = transfer.to;
    }
    return false;
  };
  t.doesNotThrow(() => fc.assert(fc.property(placements, converges), { numRuns: 500 }));
});
