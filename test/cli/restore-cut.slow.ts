/** After a failed backup run, `restore` lets the operator choose between the last cut and all that was copied. */
import { join } from 'node:path';
import t from 'tap';
import { Node } from '../../index.js';
import { collect, textsOf } from '../client/helpers.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Shell } from './shell.js';

const root = await temporaryDirectory(t);
const backup = join(root, 'backup');
const offline = new Shell();

function restore(name: string, ...flags: string[]): string[] {
  return ['restore', backup, '--data', join(root, name), '--id', 'n1', ...flags];
}

/** The entries of the default log, and those of `orders`. */
async function entriesIn(name: string): Promise<string[][]> {
  await using node = await Node.start({
    id: 'n1',
    clusterName: 'test',
    directory: join(root, name),
  });
  await using client = node.client();
  const logs = [client, client.log('orders')];
  return await Promise.all(logs.map(async (log) => textsOf(await collect(log.read()))));
}

t.test('a log without a quorum fails the run, and the restore asks', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  const shell = new Shell(cluster.addresses);
  await client.logs.create('orders', { nodes: ['n3'] });
  await client.log('orders').append('order 1');
  await client.append('invoice 1');
  await shell.output(['backup', backup, '--timeout', '1m']);

  await client.log('orders').append('order 2');
  await cluster.stopNode('n3');
  await client.append('invoice 2');
  const failed = await shell.run(['backup', backup, '--timeout', '5s']);
  t.match(failed, { status: 4, stderr: 'orders' });

  const choices = /later writes of _default; restore it with --until cut, .* or with --until end/;
  t.match(await offline.run(restore('cut')), { status: 2, stderr: choices });
  t.match(await offline.run(['verify', backup]), {
    status: 0,
    stderr: /later writes of _default; .* --until cut or --until end/,
  });
  t.match(await offline.run(restore('cut', '--until', 'cut', '--log', '_default')), {
    status: 2,
    stderr: 'a cut belongs to all logs',
  });

  await offline.output(restore('cut', '--until', 'cut'));
  t.same(await entriesIn('cut'), [['invoice 1'], ['order 1']]);
  await offline.output(restore('end', '--until', 'end'));
  t.same(await entriesIn('end'), [['invoice 1', 'invoice 2'], ['order 1']]);

  await cluster.startNode('n3');
  await shell.output(['backup', backup, '--timeout', '1m']);
  t.match(await offline.run(restore('repeated')), { status: 0, stderr: /^$/ });
  t.same(await entriesIn('repeated'), [
    ['invoice 1', 'invoice 2'],
    ['order 1', 'order 2'],
  ]);
});
