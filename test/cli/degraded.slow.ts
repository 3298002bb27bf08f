/** What the commands say about a cluster that loses its nodes. */
import t from 'tap';
import { EmbeddedCluster, until } from '../support/embedded-cluster.js';
import { Shell } from './shell.js';

const cluster = await EmbeddedCluster.start(t, 3);
const client = await cluster.client();
const shell = new Shell([cluster.node('n1').address]);
const printed = async (...args: string[]): Promise<string> =>
  (await shell.run(args)).stdout.toString();

await client.logs.create('orders', { retention: { retainBytes: 2 ** 28 } });
await client.log('orders').append('one');

t.test('a log that lacks a replica is degraded, except in JSON', async (t) => {
  await cluster.stopNode('n3');
  const isDegraded = async (): Promise<boolean> =>
    /^orders +degraded +n1,n2,n3 +n[12] +[\d.]+ (Ki)?B +256 MiB$/m.test(
      await printed('logs', 'list'),
    );
  await until('the degraded state', isDegraded, 60_000);
  t.match(await printed('status'), /^orders +degraded /m);
  t.equal((await shell.json('logs', 'list')).logs[0].state, 'ready');
  t.match(await shell.run(['cat', '--log', 'orders']), { status: 0, stderr: /^$/ });
});

t.test('cat and tail fail if no leader confirms the end', async (t) => {
  await cluster.stopNode('n2');
  await cluster.stopNode('n1');
  await cluster.startNode('n1');
  const restarted = new Shell([cluster.node('n1').address]);
  const [named, unnamed, status] = await Promise.all([
    restarted.run(['cat', '--log', 'orders', '--timeout', '2m']),
    restarted.run(['tail', '--timeout', '2m']),
    restarted.run(['status']),
  ]);
  for (const result of [named, unnamed])
    t.match(result, { status: 3, stderr: /^error: NO_LEADER .* entries after offset \d+ may be/ });
  t.match(status, { status: 3, stderr: /start a majority of its voters, or see 'loglog recover/ });
});
