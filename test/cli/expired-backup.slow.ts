/** Incremental backups of a log whose entries have all expired since the last run. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { connect, Node } from '../../index.js';
import { until } from '../support/host-process.js';
import { temporaryDirectory } from '../support/temporary.js';
import { resultOf, Shell } from './shell.js';

t.setTimeout(120_000);

t.test('a backup continues unless it has missed an entry', async (t) => {
  const root = await temporaryDirectory(t);
  const [behind, complete] = [join(root, 'behind'), join(root, 'complete')];
  const options = {
    id: 'n1',
    clusterName: 'test',
    listen: '127.0.0.1:0',
    directory: join(root, 'data'),
  };
  {
    await using node = await Node.start(options);
    await using client = await connect(node.address);
    for (const backup of [behind, complete]) {
      const { end } = await client.append('entry');
      await new Shell([node.address]).output(['backup', backup]);
      await client.cursor('mailer').save(end);
    }
  }
  await using node = await Node.start({ ...options, retainAgeMs: 1000 });
  await until('the expiry', async () => {
    const { firstOffset, dataEnd } = await node.status();
    return firstOffset >= dataEnd;
  });
  const shell = new Shell([node.address]);
  const { stdout, status } = await resultOf(shell.start(['backup', complete, '--json']));
  t.equal(status, 0);
  t.ok(existsSync(JSON.parse(String(stdout)).kept), 'the expired entries are kept');
  t.match(await resultOf(shell.start(['backup', behind])), { status: 8, stderr: /OFFSET_TRIMMED/ });
});
