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
