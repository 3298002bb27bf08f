/** Every listener and outgoing connection uses the current certificate files, or the last valid ones. */
import { generateKeyPairSync } from 'node:crypto';
import { copyFile, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import t from 'tap';
import { LiveFiles } from '../../../common/live-files.js';
import { quiet } from '../../../common/logger.js';
import { connect } from '../../../index.js';
import { serialNumberAt, serialNumberIn, TestAuthority } from '../../support/certificates.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';

t.test('every port presents the renewed certificate and ignores invalid files', async (t) => {
  const authority = await TestAuthority.create(t);
  const tls = await authority.nodes('n1', 'n2', 'n3');
  const probe = { ...(await authority.nodes('probe')), ca: `${tls.ca}.copy` };
  await copyFile(tls.ca, probe.ca);
  const cluster = await EmbeddedCluster.start(t, 3, { tls, http: '127.0.0.1:0' });
  const { address, peerAddress = '', httpAddress = '' } = cluster.node('n1');
  const presented = (): Promise<string[]> =>
    Promise.all([address, peerAddress, httpAddress].map((port) => serialNumberAt(port, probe)));
  await authority.nodes('n1', 'n2', 'n3');
  const expected = Array(3).fill(serialNumberIn(tls.cert));
  t.same(await presented(), expected);

  const otherKey = generateKeyPairSync('ed25519').privateKey.export({
    type: 'pkcs8',
    format: 'pem',
  });
  for (const [name, file] of Object.entries(tls)) {
    const valid = await readFile(file);
    const faults = {
      missing: async () => undefined,
      empty: () => writeFile(file, ''),
      truncated: () => writeFile(file, valid.subarray(0, 100)),
      'a key of another algorithm': () => writeFile(file, otherKey),
      'a symbolic link loop': () => symlink(file, file),
    };
    for (const [fault, inject] of Object.entries(faults)) {
      await rm(file, { force: true });
      await inject();
      t.same(await presented(), expected, `${name} is ${fault}`);
      await (await connect(address, { tls: probe })).close();
    }
    await rm(file);
    await writeFile(file, valid);
  }
});

t.test('a client reconnects with its current files, or with the last valid ones', async (t) => {
  const [first, second] = [await TestAuthority.create(t), await TestAuthority.create(t)];
  const cluster = await EmbeddedCluster.start(t, 1, { tls: await first.nodes('n1') });
  const own = await first.client('app');
  const client = await connect(cluster.addresses, { tls: own });
  const renewed = await second.client('app');
  const tls = await second.nodes('n1');
  await cluster.stopNode('n1');
  for (const name of ['cert', 'key', 'ca'] as const) await copyFile(renewed[name], own[name]);
  await cluster.startNode('n1', { tls });
  await t.resolves(client.append('with the new CA'));

  await cluster.stopNode('n1');
  await rm(own.key);
  await cluster.startNode('n1', { tls });
  await t.resolves(client.append('with the last valid key'));
  await client.close();
});

t.test('a reload that failed is retried although the files have not changed again', async (t) => {
  const { cert } = await (await TestAuthority.create(t)).client('app');
  let read = (): string => 'old';
  let warnings = 0;
  const files = new LiveFiles([cert], () => read(), { ...quiet, warn: () => (warnings += 1) });
  await writeFile(cert, 'new');
  read = () => {
    throw new Error('EMFILE');
  };
  t.same([files.refresh(), files.refresh(), files.content, warnings], [false, false, 'old', 1]);
  read = () => 'new';
  t.same([files.refresh(), files.content], [true, 'new']);
});
