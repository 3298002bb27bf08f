/** With certificates, only the nodes of a cluster hear each other. */
import t from 'tap';
import { liveCertificates } from '../../../common/certificates.js';
import type { Logger } from '../../../common/logger.js';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import { askPeers } from '../../../server/identity/discovery.js';
import { NodeCertificates } from '../../../server/identity/node-certificates.js';
import { until } from '../api/grpc-fixture.js';
import type { CertificateFiles } from '../../support/certificates.js';
import { TestAuthority } from '../../support/certificates.js';
import type { RecordedNode } from './peer-fixture.js';
import { startAll } from './peer-fixture.js';

const clusterName = 'orders';
const certificatesIn = async (files: CertificateFiles, logger: Logger = quiet) => {
  const live = await liveCertificates(files, systemClock, quiet);
  return new NodeCertificates(live, clusterName, logger);
};

/** Starts `a` with the certificate that it should have, and `b` with another; returns what they log. */
async function startWith(
  t: Parameters<typeof startAll>[0],
  authority: TestAuthority,
  b: CertificateFiles,
) {
  const logged: string[] = [];
  const log = (fields: object) => void logged.push(JSON.stringify(fields));
  const logger = { debug: log, info: log, warn: log, error: log };
  const certificates = new Map([
    ['a', await certificatesIn(await authority.nodes('a'), logger)],
    ['b', await certificatesIn(b, logger)],
  ]);
  const nodes = await startAll(t, ['a', 'b'], (id) => ({
    certificates: certificates.get(id),
    logger,
  }));
  return {
    nodes: nodes.map(({ node }) => node),
    addresses: nodes.map((each) => each.transport.address),
    logged,
  };
}

const areLinked = ([a, b]: readonly RecordedNode[]) => a?.up.size === 1 && b?.up.size === 1;

t.test('nodes with certificates that name them hear each other', async (t) => {
  const authority = await TestAuthority.create(t, clusterName);
  const shared = await authority.nodes('b', 'c');
  const { nodes, addresses } = await startWith(t, authority, shared);
  await until(() => areLinked(nodes));
  const [a = ''] = addresses;
  const asked = await askPeers(new Map([['a', a]]), systemClock, await certificatesIn(shared));
  t.match(asked.get('a'), { clusterName }, 'and can ask for their cluster');
  t.type((await askPeers(new Map([['a', a]]), systemClock)).get('a'), 'string', 'nobody else can');
});

t.test('a certificate for something else is worth nothing', async (t) => {
  const authority = await TestAuthority.create(t, clusterName);
  const wrong = {
    'of a client': [await authority.client('b'), 'unsuitable certificate purpose'],
    'of another node': [await authority.nodes('c'), 'it is not b, but has the certificate of c'],
    'of another cluster': [
      await (await TestAuthority.create(t, 'elsewhere')).nodes('b'),
      'self-signed certificate',
    ],
  } as const;
  for (const [which, [files, reason]] of Object.entries(wrong)) {
    const { nodes, logged } = await startWith(t, authority, files);
    await until(() => logged.some((line) => line.includes(reason)));
    t.ok(
      nodes.every(({ up, received }) => up.size + received.length === 0),
      which,
    );
  }
});
