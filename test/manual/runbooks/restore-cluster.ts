/** "Restore" in docs/operations/backup.md, as it applies to a cluster of `loglog serve`. */
import type { Test } from 'tap';
import type { Deployment } from './deployment.js';
import { Procedure } from './procedure.js';

/** Restores n1 under a new cluster name, and starts it alone with `flags`. Returns the last entry. */
export async function restoreCluster(
  t: Test,
  site: Deployment,
  source: string,
  flags: Record<string, string> = {},
): Promise<string> {
  const restore = new Procedure(t, site, 'backup.md: Restore');
  restore.values
    .set('restore ./backup', `restore ${source} --data /var/lib/loglog --cluster-name orders-2`)
    .set('./backup', source)
    .set('loglog-data', '/var/lib/loglog');
  await restore.run(1);
  await site.killAll();
  for (const id of site.ids) await restore.run(2, id);
  await restore.run(3);
  const { flags: own, directory: data, address: listen } = site.node('n1');
  for (const name of Object.keys(own)) own[name] = undefined;
  Object.assign(own, { id: 'n1', 'cluster-name': 'orders-2', data, listen, ...flags });
  await site.start('n1');
  await site.retry('loglog logs rebalance');
  await restore.retry(5);
  return site.run('loglog tail --last 1');
}
