/** Setting up TLS, renewing certificates, rotating the CA and tokens, and revoking permissions. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import type { Test } from 'tap';
import t from 'tap';
import { connect } from '../../../index.js';
import { audience, issuer, TestIssuer } from '../../server/access/access-fixture.js';
import { Printed, Shell } from '../../cli/shell.js';
import { serialNumberAt, serialNumberIn } from '../../support/certificates.js';
import { until } from '../../support/embedded-cluster.js';
import { atQuickSize } from '../../support/sizes.js';
import type { Deployment } from './deployment.js';
import { filesOf, issueAll, planWithTls } from './tls-deployment.js';

/** The serial numbers on the client, peer, metrics and streams ports. */
function presentedBy(site: Deployment, id: string): Promise<string[]> {
  const { address, peerAddress, httpAddress, streamsAddress } = site.node(id);
  const ports = [address, peerAddress, httpAddress, streamsAddress];
  return Promise.all(ports.map((port) => serialNumberAt(port, filesOf(site, 'n1'))));
}

async function checkPorts(t: Test, site: Deployment): Promise<void> {
  for (const id of site.ids) {
    await until(`the ports of ${id}`, () => presentedBy(site, id).then(Boolean, () => false));
    t.same(await presentedBy(site, id), Array(4).fill(serialNumberIn(filesOf(site, id).cert)), id);
  }
}

t.test('certificates of a running cluster', async (t) => {
  const site = await planWithTls(t, 3);
  await site.run(`loglog ${site.serveArguments('n1').join(' ')} --check`);
  await site.start(...site.ids);
  await site.healthy();
  await checkPorts(t, site);
  await using client = await connect(site.node('n1').address, { tls: filesOf(site, 'app') });

  await t.test('renew them', async (t) => {
    await site.run(issueAll(site));
    await checkPorts(t, site);
    await t.resolves(client.append('after the renewal'));
  });

  await t.test('files are garbled or missing', { skip: atQuickSize }, async (t) => {
    const before = await presentedBy(site, 'n2');
    await site.run('cp -a certs old; echo garbled > certs/n2.pem; rm certs/n2-key.pem');
    t.same(await presentedBy(site, 'n2'), before);
    await site.logged('n2', 'cannot reload the changed files');
    await site.run('cp old/n2*.pem certs/');
  });

  await t.test('rotate the CA', { skip: atQuickSize }, async (t) => {
    await site.run(`loglog certs ca orders --directory new; ${issueAll(site, '--directory new')}`);
    for (const step of [
      'cat new/ca.pem >> certs/ca.pem',
      'cp new/n1.pem new/n1-key.pem certs/',
      'cp new/n[23]*.pem new/app*.pem certs/',
      'cp new/ca.pem new/ca-key.pem certs/',
    ]) {
      await site.run(`${step}; loglog append rotating`);
      await checkPorts(t, site);
    }
    const outdated = 'loglog end --timeout 2s --tls-cert old/app.pem --tls-key old/app-key.pem';
    t.not((await site.attempt(outdated)).status, 0, 'the old CA is no longer trusted');
    // The other nodes and the client were started with the old files, and must dial with the new ones.
    await site.stop('n3');
    await site.start('n3');
    const { offset } = await client.append('after the rotation');
    for await (const { data } of client.read({ node: 'n3', from: offset, limit: 1 })) {
      t.equal(data.toString(), 'after the rotation');
    }
    await site.retry('loglog health');
  });
});

t.test('access control', async (t) => {
  const site = await planWithTls(t, 1);
  const access = site.path('access.yml');
  const provider = await TestIssuer.create(site.directory);
  const newToken = async (): Promise<string[]> =>
    (await site.run('loglog token')).match(/\S+$/gm) ?? [];
  const [[first = '', firstHash = ''], [second = '', secondHash = '']] = await Promise.all([
    newToken(),
    newToken(),
  ]);
  const grant = (rights: readonly string[], ...tokens: readonly string[]): Promise<void> => {
    const clients = { app: { rights: ['append'] }, billing: { rights, tokens } };
    return writeFile(
      access,
      JSON.stringify({ clients, jwt: { keys: provider.keysFile, issuer, audience } }),
    );
  };
  const readWith = (token: string): string =>
    `unset LOGLOG_TLS_CERT LOGLOG_TLS_KEY; LOGLOG_TOKEN=${token} loglog cat`;
  await grant(['read'], firstHash);
  site.node('n1').flags['access'] = access;
  await site.start('n1');

  await t.test('authenticate by certificate, token and JWT', async (t) => {
    await site.run('loglog append secret');
    t.match(await site.attempt('loglog trim 0'), { status: 7, stderr: 'PERMISSION_DENIED' });
    await site.logged('n1', 'denied');
    t.match(await site.run(readWith(first)), 'secret');
    t.match(
      await site.run(readWith(await provider.sign('web', { scope: 'read' }, '1h'))),
      'secret',
    );
  });

  await t.test('rotate a token', async (t) => {
    await grant(['read'], firstHash, secondHash);
    await site.retry(readWith(second));
    t.match(await site.run(readWith(first)), 'secret');
    await grant(['read'], secondHash);
    await until(
      'the old token to fail',
      async () => (await site.attempt(readWith(first))).status === 7,
    );
  });

  await t.test(
    'the access file is garbled, missing or unreachable',
    { skip: atQuickSize },
    async (t) => {
      for (const fault of [
        'echo "clients: [" > new; mv new access.yml',
        'rm access.yml',
        'ln -s access.yml access.yml',
      ]) {
        const from = site.log('n1').length;
        await site.run(fault);
        await until('a warning', () =>
          site.log('n1').includes('cannot reload the changed files', from),
        );
        t.match(await site.run(readWith(second)), 'secret', fault);
      }
      await site.run('rm access.yml');
    },
  );

  await t.test('revoke a permission from a connected client', async (t) => {
    const variables = { LOGLOG_TOKEN: second, LOGLOG_TLS_CA: filesOf(site, 'app').ca };
    const tail = new Shell([site.node('n1').address]).start(
      ['tail', '--follow', '--from', 'start'],
      variables,
    );
    t.teardown(() => tail.kill());
    const exit = once(tail, 'exit');
    await new Printed(tail).match(/secret/);
    await grant(['append'], secondHash);
    t.same(await exit, [7, null]);
  });
});
