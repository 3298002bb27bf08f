/** The procedure that restores three hosts, and a list of peers that is sorted differently in a deployment. */
import t from 'tap';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { codeIn } from './manual.js';
import {
  acknowledgedBy,
  checkStored,
  createHosts,
  deploy,
  killAll,
  printed,
  status,
  writeVariables,
} from './secret-site.js';

const timeout = 600_000;
t.setTimeout(timeout);

const [verify, moveAside, restore, check] = codeIn('backup.md: Restore', 4);

t.test(
  'three hosts are restored from the second',
  { skip: withoutNamedHosts(), timeout },
  async (t) => {
    const root = await temporaryDirectory(t);
    await withNamedHosts(root, 3, async (networks) => {
      const hosts = await createHosts(t, root, networks);
      const [app1, app2, app3] = hosts;
      await app1.shell.run(writeVariables);
      for (const host of [app2, app3]) await host.writeVariables(await app1.readVariables());
      for (const host of hosts) host.start();
      await Promise.all(hosts.map((host) => host.progress()));
      await app2.shell.retry(status);
      const saved = acknowledgedBy(hosts);
      await app2.shell.run('loglog backup ./backup');

      await killAll(hosts);
      const lost = new Set(acknowledgedBy(hosts));
      await app2.shell.run(verify);
      for (const { shell } of hosts) await shell.run(moveAside);
      t.match(await app2.shell.run(restore), 'as node n2');
      for (const host of hosts) host.start();
      await Promise.all(hosts.map((host) => host.progress()));
      await app3.shell.retry(check);

      const reordered = 'LOGLOG_PEERS=app3.internal,app1.internal,app2.internal';
      await deploy(t, hosts, async () => reordered);
      await t.resolves(printed(app1.instance, /wrong address[^]*restore the order/));
      const later = acknowledgedBy(hosts).filter((order) => !lost.has(order));
      await checkStored(t, app1, [...saved, ...later]);
      await killAll(hosts);
    });
  },
);
