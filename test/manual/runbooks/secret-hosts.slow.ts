/** docs/guide/three-hosts.md and the rotation of its secret, word for word and under load, and the mistakes of a new user. */
import { randomBytes } from 'node:crypto';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { withNamedHosts, withoutNamedHosts } from '../../support/named-hosts.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { guide } from './guide-host.js';
import type { Hosts, SecretHost } from './secret-site.js';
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

const options = { skip: withoutNamedHosts(), timeout: 600_000 };
t.setTimeout(2 * options.timeout);

/** `work` gets the secret in the variables of the guide, which every host has. */
async function withHosts(
  t: Test,
  count: number,
  work: (hosts: Hosts, secret: string) => Promise<void>,
): Promise<void> {
  const parent = await temporaryDirectory(t);
  await withNamedHosts(parent, count, async (networks) => {
    const hosts = await createHosts(t, parent, networks);
    await hosts[0].shell.run(writeVariables);
    const variables = await hosts[0].readVariables();
    await Promise.all(hosts.map((host) => host.writeVariables(variables)));
    const secret = /(?<=LOGLOG_SECRET=)\w+/.exec(variables)?.[0] ?? '';
    try {
      await work(hosts, secret);
    } finally {
      await killAll(hosts);
    }
    const outputs = hosts.flatMap(({ instances }) => instances.map(({ output }) => output));
    t.notOk(outputs.join().includes(secret), 'no output has the secret');
  });
}

async function checkNotStored(t: Test, { shell }: SecretHost, secret: string): Promise<void> {
  const bytes = secret.replace(/../g, '\\x$&');
  const search = `LC_ALL=C grep -rlaP '${secret}|${bytes}' --exclude=cluster.env . || test $? = 1`;
  t.equal(await shell.run(search), '', 'no file has the secret');
}

function wipe({ directory }: SecretHost): Promise<void> {
  return rm(join(directory, 'loglog-data'), { recursive: true });
}

async function setSecret(host: SecretHost, secret: string): Promise<void> {
  await host.writeVariables((await host.readVariables()).replace(/(?<=SECRET=).*/, secret));
}

t.test('an application grows, moves, rotates its secret and is restored', options, (t) =>
  withHosts(t, 3, async (hosts, old) => {
    const [app1, app2, app3] = hosts;
    const alone = app1.startWithoutVariables();
    await app1.progress();
    for (const host of [app2, app3, app1]) host.start();
    t.same(await Promise.all(hosts.map((host) => host.progress())), ['n1', 'n2', 'n3']);
    t.equal(await alone.stop(), 0);
    await app1.shell.retry(status);
    t.match(
      await app1.shell.run('loglog members'),
      /(app\d.internal:7609 +(leader|voter)\b[^]*){3}/,
    );

    for (const { instances } of hosts)
      t.notMatch(instances.map(({ output }) => output).join(), /Warning/, 'no warning');

    const next = (await app1.shell.run('loglog secret')).trim();
    await deploy(t, hosts, async (host) => {
      host.move();
      await setSecret(host, `${next},${old}`);
    });
    await deploy(t, hosts, async (host) => {
      if (host === app1) await wipe(host);
      await setSecret(host, next);
    });
    const orders = acknowledgedBy(hosts);
    await checkStored(t, app1, orders);

    await app1.shell.retry('loglog backup ./backup');
    await killAll(hosts);
    for (const secret of [old, next]) await checkNotStored(t, app1, secret);
    await Promise.all(hosts.map(wipe));
    await app1.shell.run('loglog restore ./backup');
    for (const host of hosts) host.start();
    await app3.progress();
    await app3.shell.retry(status);
    await checkStored(t, app3, orders);
  }),
);

t.test('each mistake is named, and none loses data or creates a second cluster', options, (t) =>
  withHosts(t, 4, async (all, secret) => {
    const [app1, app2, app3, app4] = all as [SecretHost, SecretHost, SecretHost, SecretHost];
    const fails = async (host: SecretHost, assignments: string, message: RegExp): Promise<void> => {
      t.equal(await host.start(assignments).exited, 1);
      t.match(host.instance.output, message, assignments);
    };
    const wrong = `LOGLOG_SECRET=${randomBytes(32).toString('hex')}`;
    app1.startWithoutVariables();
    await app1.progress();
    await app1.instance.stop();
    await fails(app1, 'LOGLOG_SECRET=', /set LOGLOG_SECRET to list only hosts/);
    await fails(app1, 'LOGLOG_SECRET=changeme', /must be 64 hexadecimal digits/);
    await fails(app1, 'LOGLOG_PEERS=', /needs peers \(LOGLOG_PEERS\)/);

    await cp(join(app1.directory, 'loglog-data'), join(app2.directory, 'loglog-data'), {
      recursive: true,
    });
    await fails(
      app2,
      '',
      /belongs to node n1, but the list .* app2.internal:7601, as n2; to keep the data/,
    );
    await wipe(app2);

    // The ID does not depend on the address to which the name resolves on its own host.
    app2.network.resolveOwnNameTo('127.0.1.1');
    app2.start(`LOGLOG_SECRET=$'${secret}\\n'`);
    app3.start(wrong);
    app1.start();
    await printed(
      app1.instance,
      /n3.*the secrets differ: its fingerprint is \w{8}, and this process has \w{8}/,
    );
    await app3.instance.kill();
    app3.start();
    await app3.progress();
    await app1.shell.retry(status);

    await printed(
      app4.start(),
      /exactly one address in the list of peers[^]*another host.*LOGLOG_CLUSTER/,
    );
    t.equal(await app4.instance.stop(), 'SIGTERM');
    t.notMatch(
      await app4.shell.run('ls loglog-data'),
      'identity',
      'a fourth replica creates nothing',
    );
    const asClient = 'set -a; . ./cluster.env; rm -rf loglog-data';
    await app4.shell.retry(`${asClient}; ${status}`, /n1[^]*n2[^]*n3/);

    const member = app2.instance;
    await fails(app2, wrong, /the secrets differ: the node of data directory/);
    const script = app2.startWithoutVariables();
    await app2.progress();
    t.equal(await member.stop(), 0);
    await printed(
      script,
      /uses a secret with the fingerprint \w{8}, so this process cannot run it/,
    );
    await script.kill();

    app2.start('LOGLOG_PEERS=app2.internal,app1.internal,app3.internal');
    await printed(app2.instance, /wrong address[^]*restore the order/);
    t.equal(await app2.progress(), 'n2', 'a reordered list has not changed the ID');
    await app2.shell.retry(guide.health);
    await checkStored(t, app2, acknowledgedBy(all));
  }),
);
