/** "Bootstrap a cluster" in docs/operations/deployment.md: `loglog serve` with a secret, on hosts with names and a firewall. */
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { codeIn } from './manual.js';
import { createHosts, killAll } from './secret-site.js';

const [generate = '', serve = '', check = ''] = codeIn('deployment.md: Bootstrap a cluster', 3).map(
  (block) => block.replace(/db(?=\d\.internal)/g, 'app').replace('/var/lib/loglog', 'data'),
);

t.test('one command on three hosts forms a cluster', { skip: withoutNamedHosts() }, async (t) => {
  const parent = await temporaryDirectory(t);
  await withNamedHosts(parent, 3, async (networks) => {
    const hosts = await createHosts(t, parent, networks);
    const [first, ...others] = hosts;
    await first.shell.run(generate);
    for (const { directory } of others)
      await copyFile(join(first.directory, 'cluster.secret'), join(directory, 'cluster.secret'));
    try {
      for (const host of hosts) host.start('', serve);
      t.match(await first.shell.retry(check, /1 of 3 hosts/), /^n[123] leads/m);
    } finally {
      await killAll(hosts);
    }
  });
});
