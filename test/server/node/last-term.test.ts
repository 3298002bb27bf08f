/** A node whose hard state has the largest possible term. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { systemDisk } from '../../../server/disk/system-disk.js';
import { HardState } from '../../../server/identity/hard-state.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';

t.test('a node in the last term starts, disturbs nobody and says what to do', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  await client.append('before');
  await cluster.stopNode('n3');
  const { directory } = cluster.optionsOf('n3');
  const hardState = await HardState.open(systemDisk, directory);
  await hardState.save(Number.MAX_SAFE_INTEGER, null, hardState.admitted);
  await hardState.close();
  const errors: string[] = [];
  const logger = {
    ...quiet,
    error: (_fields: unknown, message?: string) => void errors.push(String(message)),
  };
  await cluster.startNode('n3', { logger });
  t.match(errors, [/last possible term.*delete the file hard-state/]);
  await client.append('meanwhile');
  await cluster.stopNode('n3');
  await rm(join(directory, 'hard-state'));
  await cluster.startNode('n3');
  await until('n3 is admitted', async () => (await cluster.node('n3').status()).admitted);
  await cluster.settled();
  t.ok((await cluster.node('n3').status()).term < 1000);
});
