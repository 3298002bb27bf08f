/** Lists of peers with wrong addresses. */
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { startNode } from '../../../embed/start-node.js';
import { open } from '../../../index.js';
import { collect, textsOf } from '../../client/helpers.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { freePorts } from '../../support/host-process.js';
import { testSecret } from '../../support/secrets.js';
import { temporaryDirectory } from '../../support/temporary.js';

const timeout = 120_000;
t.setTimeout(3 * timeout);

const ids = ['n1', 'n2', 'n3'];

t.test('a rolling restart with a wrong list keeps the quorum', { timeout }, async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { logger: quiet });
  const client = await cluster.client();
  const { peers = {} } = cluster.optionsOf('n1');
  const [closed] = await freePorts(1);
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
  const edits: Record<string, (own: string, others: string[]) => Record<string, string>> = {
    exchanged: (_, [a = '', b = '']) => ({ ...peers, [a]: peers[b] ?? '', [b]: peers[a] ?? '' }),
    misspelled: (_, [a = '', b = '']) => ({
      ...peers,
      [a]: `127.0.0.1:${closed}`,
      [b]: `127.0.0.1:${closed}`,
    }),
    omitted: (own) => ({ [own]: peers[own] ?? '' }),
  };
  const appended: string[] = [];
  await client.end();
  await cluster.settled();
  for (const [name, edit] of Object.entries(edits)) {
    for (const id of ids) {
      await cluster.stopNode(id);
      const others = ids.filter((other) => other !== id);
      await cluster.startNode(id, { peers: edit(id, others), logger });
      appended.push(`${name} on ${id}`);
      await client.append(`${name} on ${id}`);
      await cluster.settled();
    }
  }
  t.same(textsOf(await collect(client.read())), appended);
  t.ok(warnings.some((message) => message.startsWith('the list of peers has a wrong address')));
});

/** Two environments with one secret and one cluster name. */
async function environments(t: Test) {
  const root = await temporaryDirectory(t);
  const addresses = (await freePorts(6)).map((port) => `127.0.0.1:${port}`);
  const optionsOf = (name: string, id: string, list: readonly number[]) => ({
    id,
    peers: Object.fromEntries(list.map((index, i) => [`n${i + 1}`, addresses[index] ?? ''])),
    clusterName: 'loglog',
    directory: join(root, name, id),
    secret: testSecret('shared'),
    thread: false,
    logger: quiet,
  });
  const openAll = (name: string, list: readonly number[]) =>
    Promise.all(
      list.map((_, i) => open({ ...optionsOf(name, `n${i + 1}`, list), handleSignals: false })),
    );
  const startWrongly = (id: string, list: readonly number[]) =>
    startNode(optionsOf('staging', id, list), { machines: { streams: {} } });
  return { openAll, startWrongly };
}

// Production rejects a node that has the ID of one of its members, and ignores any other.
for (const [members, wrongList, misled] of [
  [
    [0, 1, 2],
    [3, 4, 2],
    ['n1', 'n2'],
  ],
  [[0], [0, 4, 5], ['n2', 'n3']],
] as const) {
  t.test(
    `a new cluster forms after an address has led to one of ${members.length}`,
    { timeout },
    async (t) => {
      const { openAll, startWrongly } = await environments(t);
      const production = await openAll('production', members);
      await production[0]?.keys.set('name', 'production');
      for (const id of misled) {
        await using node = await startWrongly(id, wrongList);
        await using _machines = node.machines;
        t.equal(node.facts.clusterId, production[0]?.node?.clusterId);
        if (members.length > 1)
          t.match((await node.failed).message, `another process runs as ${id}`);
      }

      const staging = await openAll('staging', [3, 4, 5]);
      t.equal(await staging[0]?.keys.get('name'), undefined);
      await staging[1]?.keys.set('name', 'staging');
      for (const { streams } of staging) await streams.create('chat');
      t.match(await production[0]?.keys.get('name'), { value: 'production' });
      await Promise.all([...production, ...staging].map((instance) => instance.close()));
    },
  );
}
