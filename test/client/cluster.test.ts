import t from 'tap';
import { parseAddresses } from '../../client/arguments.js';
import { Backoff } from '../../common/call-scope.js';
import { ClusterView } from '../../client/cluster/cluster-view.js';
import { verifyPage } from '../../client/read/pages.js';
import { LogLogError } from '../../proto/errors.js';
import { headerBytes } from '../../proto/limits.js';
import { FakeCluster } from './fake-cluster.js';
import { seededRandom } from '../../testing/seeded-random.js';

t.test('news about the leader from an older term is ignored', async (t) => {
  const cluster = new ClusterView(new FakeCluster(3).environment, ['n1:7600']);
  cluster.noteLeader({ term: 5, leader: { id: 'n1' } });
  cluster.noteLeader({ term: 5 });
  t.strictSame(cluster.leader, { id: 'n1', term: 5 });
  cluster.noteLeader({ term: 4, leader: { id: 'n2' } });
  t.strictSame(cluster.leader, { id: 'n1', term: 5 });
  cluster.noteLeader({ term: 6 });
  t.strictSame(cluster.leader, { term: 6 });
  cluster.noteLeader({ term: 6, leader: { id: 'n3' } });
  t.strictSame(cluster.leader, { id: 'n3', term: 6 });
  cluster.close(new LogLogError('CLOSED', 'done'));
});

t.test('a logger hears of connections, lost ones, and leaders', async (t) => {
  const fake = new FakeCluster(1);
  const lines: string[] = [];
  const log = (fields: object, message: string) =>
    void lines.push(`${message} ${JSON.stringify(fields)}`);
  const logger = { debug: log, info: log, warn: log, error: log };
  const cluster = new ClusterView({ ...fake.environment, logger }, ['n1:7600']);
  await fake.clock.run(cluster.ready(new AbortController().signal));
  fake.node('n1').health = 'down';
  for (let i = 0; i < 2; i += 1) {
    cluster.refresh();
    await fake.clock.pass(100);
  }
  fake.setLeader(undefined);
  cluster.noteLeader(fake.leaderChange());
  cluster.close(new LogLogError('CLOSED', 'done'));
  t.same(lines, [
    'connected to a node {"node":"n1","address":"n1:7600"}',
    'the cluster has a leader {"leader":"n1","term":2}',
    'lost the connection to a node {"node":"n1","address":"n1:7600","reason":"connection refused by n1:7600"}',
    'the cluster has no leader {"term":3}',
  ]);
});

t.test('the delay between attempts doubles up to its limit, and can be reset', async (t) => {
  const backoff = new Backoff({ ...seededRandom(1), fraction: () => 0.5 }, 100);
  const delays = Array.from({ length: 5 }, () => backoff.next());
  t.strictSame(delays, [10, 20, 40, 50, 50]);
  backoff.reset();
  t.equal(backoff.next(), 10);
});

t.test('addresses are separated by commas or in an array, without duplicates', async (t) => {
  t.strictSame(parseAddresses('a:1, b:2,a:1'), ['a:1', 'b:2']);
  t.strictSame(parseAddresses(['a:1', '[::1]:65535']), ['a:1', '[::1]:65535']);
  for (const wrong of ['', 'a', 'a:', 'a:0', 'a:65536', ':1', 'a:1x']) {
    t.throws(() => parseAddresses(wrong), { code: 'INVALID_ARGUMENT' }, wrong);
  }
});

t.test('a page that does not answer the request is rejected as corrupt', async (t) => {
  const fake = new FakeCluster(1);
  fake.setLeader('n1');
  const empty = Buffer.alloc(0);
  const [one = empty, two = empty] = fake.log.batches.map(({ headerBytes }) => headerBytes);
  const page = (offset: number, next: number, ...batches: Buffer[]) => ({
    offset,
    next,
    commitOffset: next,
    lineage: 1,
    batches: Buffer.concat(batches),
  });
  t.equal(verifyPage(page(0, 2 * headerBytes, one, two), 0).length, 2);
  t.equal(verifyPage(page(headerBytes, headerBytes), headerBytes).length, 0);
  const corrupt = { code: 'DATA_CORRUPT' };
  t.throws(
    () => verifyPage(page(0, headerBytes, one), headerBytes),
    corrupt,
    'ends before the offset',
  );
  t.throws(
    () => verifyPage(page(headerBytes, 2 * headerBytes, two), headerBytes - 1),
    corrupt,
    'begins behind the offset',
  );
  t.throws(
    () => verifyPage(page(0, 2 * headerBytes, two, one), 0),
    corrupt,
    'batches in another order',
  );
  t.throws(() => verifyPage(page(0, 2 * headerBytes + 8, one, two), 0), corrupt, 'a wrong next');
  t.throws(
    () => verifyPage(page(0, headerBytes + 4, one, two.subarray(0, 4)), 0),
    corrupt,
    'cut short',
  );
});
