/** A replica of a named log that cannot be opened. */
import t from 'tap';
import { replaceFile } from '../../../server/disk/json-file.js';
import { readWhole } from '../../../server/log/log-directory.js';
import { quiet } from '../../../common/logger.js';
import { directory } from '../../../testing/simulated-cluster.js';
import { LogsCluster } from './logs-cluster.js';

t.test('a failed replica is retried with backoff, and returns without a restart', async (t) => {
  const errors: string[] = [];
  const logger = { ...quiet, error: (_: object, message: string) => void errors.push(message) };
  const site = await LogsCluster.start(1, { node: { logger } });
  const { key } = await site.create('audit');
  await site.append('audit', 'first');
  const node = site.cluster.node('n1');
  const replica = `${directory}/logs/${key}`;
  const identity = await site.run(readWhole(node.disk, `${replica}/identity`));
  const put = (bytes: Buffer) => site.run(replaceFile(node.disk, replica, 'identity', [bytes]));
  await put(await site.run(readWhole(node.disk, `${directory}/identity`)));
  site.crash('n1');
  await site.start('n1');
  await site.pass(60_000);
  t.same(errors, Array(3).fill('a replica has failed'));
  await put(identity);
  await site.pass(20_000);
  t.same(await site.read('audit'), ['first']);
});

t.test('a replica whose history conflicts is not reopened', async (t) => {
  const errors: object[] = [];
  const error = (fields: object, message: string) => {
    if (message === 'a replica has failed') errors.push(fields);
  };
  const site = await LogsCluster.start(3, { node: { logger: { ...quiet, error } } });
  const { cluster } = site;
  await site.create('audit');
  await site.append('audit', 'first');
  await site.pass(3000);
  const holder = cluster.node((await site.info('audit')).leader ?? '');
  // The default log keeps its leader until the revert, so that only the named log diverges.
  const others = cluster.others(holder);
  const [down, reverted] = others[0] === (await cluster.leader()) ? [others[1], others[0]] : others;
  const copy = reverted.disk.snapshot();
  down.crash();
  await site.append('audit', 'on two nodes');
  reverted.crash();
  cluster.peers.isolate(holder.id, [down.id, reverted.id]);
  reverted.disk.restore(copy);
  await site.start(down.id, reverted.id);
  await site.pass(8000);
  cluster.peers.heal();
  await site.pass(30_000);
  t.equal(holder.failure, null, 'the node keeps running');
  t.match(errors, { length: 1, 0: { log: 'audit', reason: /Copy this data directory/ } });
});
