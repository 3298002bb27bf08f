/** The node that a restore runs migrates the machines of an earlier release, while the restore deletes missing machine logs. */
import assert from 'node:assert/strict';
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { giveUpMachineLogs } from '../../embed/missing-machine-logs.js';
import { open } from '../../index.js';
import { storedReplicas, systemDisk } from '../../server/index.js';
import { restoreInto } from './archived-shop.js';
import { current } from './releases.js';
import { unpackFixture } from './stored-cluster-fixtures.js';

const name = 'ledger._machines';

t.test('a machine log that a migration has just completed is not deleted', async (t) => {
  const [root] = await unpackFixture(t, '0.12.0-mixed-3-nodes');
  const directory = join(root, 'restored');
  await restoreInto(directory, current, join(root, 'backup'));
  {
    const options = { directory, clusterName: 'test', handleSignals: false, logger: quiet };
    await using loglog = await open(options);
    await loglog.client.log(name).end();
  }
  const replica = (await storedReplicas(systemDisk, directory)).find((each) => each.name === name);
  assert.ok(replica !== undefined);
  const aside = join(root, 'aside');
  await rename(replica.location, aside);

  /** The log is ready, and its source has not yet dropped the cursors of the machines. */
  const deletedAfter = async (beforeListing: () => Promise<void>): Promise<string[]> => {
    const deleted: string[] = [];
    const client = {
      log: () => ({ cursors: async () => [{ name: 'machine/balances' }] }),
      logs: {
        list: () => beforeListing().then(() => ({ logs: [{ name, state: 'ready' }] })),
        delete: async (log: string) => deleted.push(log),
      },
    };
    await giveUpMachineLogs(client as never, directory, undefined);
    return deleted;
  };
  t.same(await deletedAfter(async () => undefined), [name], 'a missing one is migrated again');
  t.same(await deletedAfter(() => rename(aside, replica.location)), [], 'a new one is kept');
});
