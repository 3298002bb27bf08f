/** Sharding by an administrator who may not use the new logs. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { connect, Streams } from '../../index.js';
import { hashOf } from '../server/access/access-fixture.js';
import { TestAuthority } from '../support/certificates.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';

t.test('sharding without a permission on the new logs warns, and its advice works', async (t) => {
  const authority = await TestAuthority.create(t);
  const tls = await authority.nodes('n1');
  const access = join(authority.directory, 'access.json');
  const rights = ['append', 'read', 'admin'];
  const clients = {
    narrow: { rights, tokens: [hashOf('narrow')] },
    wide: { rights, tokens: [hashOf('wide')], logs: ['_default', 'streams-*'] },
  };
  await writeFile(access, JSON.stringify({ clients }));
  const node = (await EmbeddedCluster.start(t, 1, { tls, access })).node('n1');
  await using own = await Streams.open(node);
  await (await own.consume('billing', { prefix: 'late/' }, () => {})).close();
  const shardAs = async (token: string): Promise<string[]> => {
    const warnings: string[] = [];
    const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
    await using client = await connect(node.address, { tls: { ca: tls.ca }, token });
    await using streams = await Streams.open(client, { replica: false, logger });
    await streams.shard('late/', { logs: 1 });
    return warnings;
  };
  t.same(await shardAs('narrow'), [
    'this client may not add the consumer groups to the new shards',
  ]);
  t.same(await shardAs('wide'), []);
  await t.resolves(own.create('late/a', { maxBytes: 2 ** 20 }));
});
