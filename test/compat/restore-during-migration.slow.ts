/** The node that a restore runs migrates the machines of an earlier release. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { restoreInto } from './archived-shop.js';
import { current, loglog } from './releases.js';
import { unpackFixture } from './stored-cluster-fixtures.js';

const name = 'ledger._machines';

/** Restores a backup of 0.12.0, and waits until the machines of its named log have moved. */
async function migrated(t: Test): Promise<[root: string, directory: string]> {
  const [root] = await unpackFixture(t, '0.12.0-mixed-3-nodes');
  const directory = join(root, 'restored');
  await restoreInto(directory, current, join(root, 'backup'));
  const options = { directory, clusterName: 'test', handleSignals: false, logger: quiet };
  await using instance = await open(options);
  await instance.client.log(name).end();
  return [root, directory];
}

t.test('a partial restore succeeds without a machine log and its source', async (t) => {
  const [root, directory] = await migrated(t);
  const backup = join(root, 'partial');
  await loglog(current, 'backup', backup, '--data', directory);
  for (const log of ['ledger', name]) await rm(join(backup, 'logs', log), { recursive: true });

  const target = ['--data', join(root, 'again'), '--accept-partial'];
  t.match(await loglog(current, 'restore', backup, ...target), /streams: 6, .* named logs: 2\n/);
});
