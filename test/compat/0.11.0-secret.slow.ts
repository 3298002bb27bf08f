/** A cluster of 0.11.0 moves from certificate files to a secret, by the steps of docs/operations/security.md. */
import { randomBytes } from 'node:crypto';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { codeIn } from '../manual/runbooks/manual.js';
import {
  acknowledgedBy,
  checkStored,
  createHosts,
  deploy,
  killAll,
  printed,
} from '../manual/runbooks/secret-site.js';
import { withNamedHosts, withoutNamedHosts } from '../support/named-hosts.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { buildLastRelease, moduleUrl } from './releases.js';

const timeout = 900_000;
t.setTimeout(timeout);

const previous = `LIBRARY=${moduleUrl(await buildLastRelease(t), 'index.js')}`;
const [issue = '', files = ''] = codeIn('security.md: Three hosts with certificates', 5);
const secret = `LOGLOG_SECRET=${randomBytes(32).toString('hex')}\n`;

t.test('no call fails', { skip: atQuickSize || withoutNamedHosts(), timeout }, async (t) => {
  const parent = await temporaryDirectory(t);
  await withNamedHosts(parent, 3, async (networks) => {
    const hosts = await createHosts(t, parent, networks);
    const [app1, ...others] = hosts;
    await app1.shell.run(issue);
    for (const { directory } of others)
      await cp(join(app1.directory, 'certs'), join(directory, 'certs'), { recursive: true });
    for (const [index, host] of hosts.entries()) {
      await host.writeVariables(`${files}LOGLOG_ID=n${index + 1}\n`);
      host.start(previous);
    }
    await Promise.all(hosts.map((host) => host.progress()));
    const steps: readonly ((variables: string) => string)[] = [
      (variables) => variables,
      (variables) => `${variables}${secret}`,
      (variables) => variables.replace(/^LOGLOG_TLS_(CERT|KEY).*\n/gm, ''),
      (variables) => variables.replace(/^LOGLOG_TLS_CA.*\n/m, ''),
    ];
    for (const step of steps)
      await deploy(t, hosts, async (host) => host.writeVariables(step(await host.readVariables())));
    await checkStored(t, app1, acknowledgedBy(hosts));

    const owner = app1.instance;
    const outdated = app1.start(previous, 'node app.mjs');
    await app1.progress();
    await owner.stop();
    await t.resolves(
      printed(outdated, /a secret needs LogLog 0.12.0/),
      '0.11.0 does not take over',
    );
    await killAll(hosts);
  });
});
