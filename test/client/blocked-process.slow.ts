/** Calls from a process whose event loop is blocked for longer than an attempt, again and again. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import t from 'tap';
import { EmbeddedCluster } from '../support/embedded-cluster.js';

t.test('calls succeed in a process that blocks for 3 s at a time', async (t) => {
  t.setTimeout(120_000);
  const cluster = await EmbeddedCluster.start(t, 1);
  const program = `
    import { connect } from '${new URL('../../client/index.js', import.meta.url).href}';
    const client = await connect('${cluster.node('n1').address}');
    await client.logs.create('orders');
    const cell = new Int32Array(new SharedArrayBuffer(4));
    const blocker = setInterval(() => Atomics.wait(cell, 0, 0, 3000), 1);
    const results = await Promise.allSettled([
      client.append('plain'),
      client.append('keyed', { key: 'key' }),
      client.end(),
      client.log('orders').append('first use'),
      client.status().then(({ nodes: [node] }) => node.reachable || Promise.reject(node.error)),
    ]);
    clearInterval(blocker);
    await client.close();
    console.log(JSON.stringify(results.flatMap(({ reason }) => reason?.message ?? [])));`;
  const args = ['--input-type=module', '-e', program];
  const { stdout } = await promisify(execFile)(process.execPath, args, { env: {} });
  t.same(JSON.parse(stdout), []);
});
