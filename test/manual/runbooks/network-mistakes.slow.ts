/** Three hosts in a network with a company proxy, a wrong MTU, or a resolver that does not answer. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import { sized } from '../../support/sizes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { guide } from './guide-host.js';
import type { Hosts, SecretHost } from './secret-site.js';
import { createHosts, killAll, printed, start, writeVariables } from './secret-site.js';

const options = { skip: withoutNamedHosts(), timeout: 300_000 };
t.setTimeout(6 * options.timeout);

async function withCluster(
  t: Test,
  startOn: (host: SecretHost) => unknown,
  work: (hosts: Hosts) => Promise<void>,
): Promise<void> {
  const parent = await temporaryDirectory(t);
  await withNamedHosts(parent, 3, async (networks) => {
    const hosts = await createHosts(t, parent, networks);
    try {
      await hosts[0].shell.run(writeVariables);
      const variables = await hosts[0].readVariables();
      for (const host of hosts) await host.writeVariables(variables).then(() => startOn(host));
      await Promise.all(hosts.map((host) => host.progress()));
      await work(hosts);
    } finally {
      await killAll(hosts);
    }
  });
}

function drop({ shell }: SecretHost, hook: string, packets: string): Promise<string> {
  const chain = `chain ${hook} { type filter hook ${hook} priority 0; ${packets} drop; }`;
  return shell.run(`nft 'table inet drops { ${chain}; }'`);
}

t.test('members and their commands ignore a proxy', options, (t) => {
  // Nothing listens on this port in the namespace of a host.
  const names = ['grpc_proxy', 'http_proxy', 'https_proxy', 'HTTPS_PROXY'];
  const proxy = `no_proxy= NO_PROXY= ${names.map((name) => `${name}=http://127.0.0.1:3128`).join(' ')}`;
  return withCluster(
    t,
    (host) => host.start(proxy),
    async ([app1]) => {
      await t.resolves(app1.shell.retry(`${proxy} ${guide.health}`));
    },
  );
});

const largePackets = {
  input: 'iifname != lo meta length > 1450',
  output: 'oifname != lo meta length > 1450',
};

const directions = [['output'], ['input'], ['input', 'output']] as const;

for (const hooks of directions.slice(0, sized(1, directions.length)))
  t.test(`a leader that loses large packets (${hooks.join()}) is replaced`, options, (t) =>
    withCluster(
      t,
      (host) => host.start(),
      async ([app1, app2]) => {
        await app1.shell.retry(`${guide.health} loglog transfer n1`);
        for (const hook of hooks) await drop(app1, hook, largePackets[hook]);
        await t.resolves(app2.shell.run(`loglog append --timeout 60s ${'x'.repeat(8000)}`));
        await t.resolves(app2.progress(), 'the application continues');
      },
    ),
  );

const resolverFiles = {
  // No lookup times out during the test.
  'resolv.conf': 'nameserver 127.0.0.1\noptions timeout:30 attempts:5\n',
  'nsswitch.conf': 'hosts: files dns\n',
  'lookups.mjs': `
    import { lookup } from 'node:dns/promises';
    import { open } from '${new URL('../../../index.js', import.meta.url).href}';
    const { client } = await open();
    setInterval(() => lookup('localhost').then(() => console.log('resolved')), 100);
    setInterval(() => client.status(), 500);`,
};

t.test('the lookups of a dead peer leave a thread to the application', options, (t) =>
  withCluster(
    t,
    async (host) => {
      for (const [name, text] of Object.entries(resolverFiles))
        await writeFile(join(host.directory, name), text);
      await drop(host, 'input', 'udp dport 53');
      // Each command on a host has its own mount namespace.
      host.shell.prelude =
        'for file in resolv.conf nsswitch.conf; do mount --bind $file /etc/$file; done';
      host.start('', start.replace('node', 'node --import ./lookups.mjs'));
    },
    async ([app1, app2, app3]) => {
      await app1.shell.retry(guide.health);
      app3.network.forgetName();
      await app3.instance.kill();
      const continues = ({ instance }: SecretHost) =>
        printed(instance, /(resolved\n(?:(?!resolved)[^])*){50}/, instance.output.length);
      await t.resolves(Promise.all([app1, app2].map(continues)));
      await t.resolves(Promise.all([app1.progress(), app2.progress()]));
    },
  ),
);
