import { rm } from 'node:fs/promises';
import t from 'tap';
import { systemClock, systemRandom } from '../../../common/system.js';
import { systemDisk } from '../../../server/index.js';
import { recoverNode } from '../../support/one-log.js';
import { collect, textsOf } from '../../client/helpers.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';

t.test('a recovered node gets new members, also under the ids of lost ones', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const before = await cluster.client();
  await before.append('before');
  await cluster.settled();
  await before.close();
  for (const id of ['n1', 'n2', 'n3']) await cluster.stopNode(id);

  const { directory, peers } = cluster.optionsOf('n1');
  const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };
  await recoverNode(environment, directory, 'n1', 'test');
  const alone = { peers: { n1: peers?.['n1'] ?? '' } };
  const { address } = await cluster.startNode('n1', alone);
  const client = await cluster.client([address]);
  await client.append('alone');

  await rm(cluster.optionsOf('n2').directory, { recursive: true });
  for (const id of ['n2', 'n4']) {
    await client.changeMembers({ type: 'add', id, address: await cluster.joinNode(id) });
  }
  await client.changeMembers({ type: 'voters', voters: ['n1', 'n2', 'n4'] });
  // Three nodes survive the loss of one again, and find each other after a restart.
  await cluster.stopNode('n1');
  await client.close();
  const others = await cluster.client();
  await others.append('without the first');
  await cluster.startNode('n1', alone);
  await cluster.settled();
  await cluster.stopNode('n2');
  await others.append('with it');
  const texts = textsOf(await collect(others.read({ node: 'n1' })));
  t.same(texts, ['before', 'alone', 'without the first', 'with it']);
});
