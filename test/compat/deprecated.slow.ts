/** The API and flags of format 1 builds (commit 9c74c51). */
import { rm } from 'node:fs/promises';
import t from 'tap';
import { planNodes } from '../../cli/serve/local-cluster.js';
import { describeError } from '../../cli/shared/output.js';
import { quiet } from '../../common/logger.js';
import { errorCodes, LogLogError, Node } from '../../index.js';
import { Printed, resultOf, Shell } from '../cli/shell.js';
import { freeBasePort } from '../support/ports.js';
import { temporaryDirectory } from '../support/temporary.js';

t.test('createIfEmpty, ownProcess and a restart without a name work, with warnings', async (t) => {
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
  const options = { id: 'n1', directory: await temporaryDirectory(t), logger };
  await t.rejects(Node.start(options), { code: 'CONFIG_INVALID', message: /clusterName/ });
  await t.rejects(Node.start({ ...options, clusterName: 'a', newCluster: 'b' }), /conflicting/);
  for (const [restarts, form] of [{ createIfEmpty: 'example' }, { ownProcess: true }].entries()) {
    await using node = await Node.start({ ...options, ...form });
    await using client = node.client();
    t.equal((await client.append('hello', { key: 'once' })).existing, restarts > 0);
    t.equal((await node.status()).protocolVersion, 1);
    t.match((await client.status()).nodes, [{ protocolVersion: 1 }]);
  }
  t.match(
    warnings.filter((message) => message.includes('deprecated')),
    [/^createIfEmpty/, /^ownProcess/, /without a cluster name .* 'example'/],
  );
});

t.test('a wiped node rejoins as a new incarnation, with or without newCluster', async (t) => {
  let nodes: Node[] = [];
  const root = await temporaryDirectory(t, () => Promise.all(nodes.map((node) => node.stop())));
  const plans = planNodes(root, await freeBasePort(3), 3);
  const peers = Object.fromEntries(plans.map(({ id, peerAddress }) => [id, peerAddress]));
  const start = (id: string, form: object) =>
    Node.start({ id, directory: `${root}/${id}`, peers, logger: quiet, thread: false, ...form });
  nodes = await Promise.all(plans.map(({ id }) => start(id, { newCluster: 'orders' })));
  for (const form of [{}, { newCluster: 'orders' }]) {
    await nodes.pop()?.stop();
    await rm(`${root}/n3`, { recursive: true });
    const node = await start('n3', form);
    nodes.push(node);
    t.equal(node.clusterId, nodes[0]?.clusterId);
    t.not((await node.status()).incarnation, 1);
  }
});

t.test('serve takes --new-cluster, and then no cluster name', async (t) => {
  const args = [
    'serve',
    '--id',
    'n1',
    '--data',
    await temporaryDirectory(t),
    '--listen',
    '127.0.0.1:0',
  ];
  for (const form of [['--new-cluster', 'orders'], []]) {
    const child = new Shell().start([...args, ...form]);
    const result = resultOf(child);
    await new Printed(child).match(/serves clients/);
    child.kill();
    t.match(await result, { status: 0, stderr: /deprecated; use clusterName: 'orders'/ });
  }
});

t.test('retryable keeps its values', async (t) => {
  const values = [
    ['NO_LEADER', true],
    ['CONDITION_AHEAD', true],
    ['CONDITION_FAILED', false],
    ['DISK_FAILED', false],
  ] as const;
  for (const [code, retryable] of values) {
    const error = new LogLogError(code, 'failed');
    for (const holder of [error, errorCodes[code], describeError(error)])
      t.equal(holder.retryable, retryable, code);
  }
});
