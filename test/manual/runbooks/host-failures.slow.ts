/** A failure of anything but the data disk does not stop a node. */
import { existsSync } from 'node:fs';
import { connect as connectSocket } from 'node:net';
import t from 'tap';
import { connect } from '../../../index.js';
import { Shell } from '../../cli/shell.js';
import { until } from '../../support/embedded-cluster.js';
import { atQuickSize } from '../../support/sizes.js';
import { get } from '../../server/observe/metrics.js';
import { Deployment } from './deployment.js';

const skip = !existsSync('/dev/full') && 'needs Linux';

t.test(
  'stdout and stderr are closed, or on a full disk',
  { skip: atQuickSize || skip },
  async (t) => {
    const site = await Deployment.plan(t, 1);
    for (const redirection of ['>/dev/full 2>&1', '>&- 2>&-', '> >(true) 2>&1']) {
      const result = await site.attempt(`
      "$NODE" "$MAIN" ${site.serveArguments('n1').join(' ')} ${redirection} &
      node=$!
      trap 'kill -9 $node' EXIT
      loglog append --timeout 60s entry
      trap - EXIT
      kill $node
      wait $node`);
      t.match(result, { status: 0 }, redirection);
    }
  },
);

t.test('the log collector stops reading, and then exits', { skip: atQuickSize }, async (t) => {
  const site = await Deployment.plan(t, 1);
  await site.run('echo "clients: { app: { rights: [read] } }" > access.yml');
  const { flags, httpAddress } = site.node('n1');
  flags['access'] = site.path('access.yml');
  const node = new Shell().start(site.serveArguments('n1'));
  t.teardown(() => node.kill('SIGKILL'));
  const statusOf = async (path: string): Promise<number> => {
    const signal = AbortSignal.timeout(60_000);
    return (await fetch(`http://${httpAddress}${path}`, { method: 'HEAD', signal })).status;
  };
  await until('readiness', async () => (await statusOf('/readyz').catch(() => 0)) === 200);
  // Each denial logs a line; together they exceed the buffers between the two processes.
  for (let i = 0; i < 1500; i += 1) await statusOf('/metrics');
  t.equal(await statusOf('/readyz'), 200);
  node.stderr.destroy();
  t.same(
    [await statusOf('/metrics'), await statusOf('/metrics'), await statusOf('/readyz')],
    [403, 403, 200],
  );
});

t.test('connections use up all file descriptors', { skip }, async (t) => {
  const site = await Deployment.start(t, 1, { 'segment-bytes': '64KiB' });
  const { address } = site.node('n1');
  const pid = (await site.healthy()).nodes[0]?.pid;
  await using client = await connect(address);
  await client.append('first');
  await site.run(`prlimit --pid ${pid} --nofile=64:`);
  const sockets = Array.from({ length: 80 }, () =>
    connectSocket(Number(address.split(':')[1]), '127.0.0.1')
      .on('error', () => undefined)
      .resume(),
  );
  await until('a dropped connection', () => sockets.some(({ destroyed }) => destroyed));
  // Idle connections time out; this keeps the shortage until the node has met it.
  await site.run(`prlimit --pid ${pid} --nofile=16:`);
  const needsSegment = client.append(Buffer.alloc(100_000), { timeoutMs: 120_000 });
  await site.logged('n1', 'out of file descriptors');
  await site.run(`prlimit --pid ${pid} --nofile=1024:`);
  for (const socket of sockets) socket.destroy();
  await t.resolves(needsSegment);
  t.match((await site.healthy()).nodes, [{ pid }]);
});

t.test('DNS fails while a peer restarts', { skip: atQuickSize }, async (t) => {
  const site = await Deployment.plan(t, 3);
  const { flags, httpAddress } = site.node('n1');
  flags['peers'] = flags['peers']?.replace('n2=127.0.0.1', 'n2=localhost');
  await site.start(...site.ids);
  await site.inject('n1', { dnsError: 'EAI_AGAIN' });
  await site.stop('n2');
  await site.logged('n1', '"reason":"EAI_AGAIN"');
  await site.run('loglog append without-dns');
  t.match(await get(httpAddress, '/livez'), { status: 200 });
  await site.inject('n1', {});
  await site.start('n2');
  await site.stop('n3');
  await t.resolves(site.run('loglog append --timeout 60s needs-n1-and-n2'));
});
