import { spawnSync } from 'node:child_process';
import t from 'tap';
import { loadIdentity, systemDisk } from '../../server/index.js';
import { Node } from '../../index.js';
import { collect, textsOf } from '../client/helpers.js';
import { EmbeddedCluster, until } from '../support/embedded-cluster.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { linesOf, Printed, Shell } from './shell.js';

t.test(
  'one node of three goes on when the others are lost, and does not mix with them',
  async (t) => {
    const cluster = await EmbeddedCluster.start(t, 3);
    const client = await cluster.client();
    await client.append('everywhere');
    await cluster.settled();
    const survivor = 'n3';
    const { directory, listen = '', peers = {} } = cluster.optionsOf(survivor);
    const { directory: late } = cluster.optionsOf('n1');
    await cluster.stopNode('n1');
    await client.append('on two nodes');
    await client.close();
    for (const id of cluster.nodes.keys()) await cluster.stopNode(id);

    const shell = new Shell([listen]);
    const lines = await shell.lines('survey', late, directory);
    t.match(lines[0], /^directory +node +cluster +last term +end +committed$/);
    t.equal(lines.at(-1), `furthest: ${directory}`);

    const recover = ['recover', '--data', directory, '--id', survivor];
    const careless = await shell.run(recover);
    t.equal(careless.status, 2);
    t.match(careless.stderr, /--accept-loss-of/);
    const mistaken = await shell.run([...recover, '--accept-loss-of', 'another']);
    t.equal(mistaken.status, 7);
    t.match(mistaken.stderr, /^error: WRONG_CLUSTER .*nothing was changed/);
    const before = await shell.json('survey', directory);
    const printed = await shell.lines(...recover, '--accept-loss-of', 'test');
    t.match(
      printed[0],
      new RegExp(`^the log ends at ${before.endOffset}, and was last written at 20`),
    );
    t.equal(printed.at(-1), `${survivor} is the only member of test now`);
    const apart = await shell.run(['survey', late, directory]);
    t.match(apart.stderr, /^error: WRONG_CLUSTER /);

    // The lost majority returns after all.
    await Promise.all(['n1', 'n2'].map((id) => cluster.startNode(id)));
    const serve = ['serve', '--id', survivor, '--cluster-name', 'test', '--data', directory];
    const own = `${survivor}=${peers[survivor]}`;
    const { lineage } = (await loadIdentity(systemDisk, directory)) ?? {};
    const confirmed = ['--peers', own, '--confirm-lineage', String(lineage)];
    const child = shell.start([...serve, '--listen', listen, ...confirmed]);
    t.teardown(() => void child.kill('SIGKILL'));
    await new Printed(child).match(/^n3 serves clients/);
    await shell.append([], 'after\n');
    t.same(await shell.lines('tail'), ['everywhere', 'on two nodes', 'after']);
    const { nodes } = await shell.json('status');
    t.match(nodes, [{ id: survivor, role: 'leader', admitted: true }]);
    const theirs = await cluster.client([cluster.node('n1').address]);
    await theirs.append('elsewhere');
    t.same(await shell.lines('tail'), ['everywhere', 'on two nodes', 'after']);
  },
);

t.test('the named logs are recovered with the default log, or listed', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  for (const [name, nodes] of Object.entries({ orders: 'n1,n2,n3', own: 'n3', elsewhere: 'n1' })) {
    await client.logs.create(name, { nodes: nodes.split(',') });
    const { end } = await client.log(name).append(name);
    await until('every replica', async () =>
      (await client.log(name).status()).nodes.every(
        (node) => node.reachable && node.durableOffset >= end,
      ),
    );
  }
  await cluster.settled();
  await client.close();
  for (const id of cluster.nodes.keys()) await cluster.stopNode(id);
  const { directory } = cluster.optionsOf('n3');
  const recover = [
    'recover',
    '--data',
    directory,
    '--id',
    'n3',
    '--accept-loss-of',
    'test',
    '--json',
  ];
  const shell = new Shell();
  const { status, stdout, stderr } = await shell.run(recover);
  t.equal(status, 3);
  t.match(stderr, /left unchanged: elsewhere; .* --log _default/);
  t.same(
    linesOf(stdout).map((line) => JSON.parse(line).log),
    [undefined, 'orders'],
  );
  // This leaves the state of a run that was interrupted before it registered the log.
  await shell.output([...recover, '--log', 'orders']);
  t.match(await shell.run(recover), { status: 3, stderr: /left unchanged: elsewhere; / });
  t.equal(linesOf(await shell.output([...recover, '--log', '_default'])).length, 1);

  await using node = await Node.start({ id: 'n3', clusterName: 'test', directory });
  await using survivor = node.client();
  for (const name of ['orders', 'own']) {
    await survivor.log(name).append('after');
    t.same(textsOf(await collect(survivor.log(name).read())), [name, 'after']);
  }
  t.same((await survivor.logs.list()).unregistered, []);
});

const skip =
  spawnSync('unshare', ['-rm', 'mount', '-t', 'tmpfs', 'tmpfs', '/mnt']).status !== 0 &&
  'mount namespaces are unavailable';

t.test('on a full disk, recover names a remedy that works', { skip }, async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const client = await cluster.client();
  await client.append('kept');
  await client.logs.create('orders');
  await client.close();
  await cluster.stopNode('n1');
  const script = `
    mount -t tmpfs -o size=128m tmpfs "$0" && cp -r "$1" "$0/n1" || exit
    shift
    cat /dev/zero > "$0/other" 2> /dev/null
    "$@"
    "$@" --log orders
    truncate -s -64M "$0/other"
    "$@" --all`;
  const volume = await temporaryDirectory(t);
  const recover = ['recover', '--data', `${volume}/n1`, '--id', 'n1', '--accept-loss-of', 'test'];
  const args = [
    volume,
    cluster.optionsOf('n1').directory,
    process.execPath,
    loglogProgram,
    ...recover,
  ];
  const result = spawnSync('unshare', ['-rm', 'sh', '-c', script, ...args], { encoding: 'utf8' });
  const advice = /^error: RESOURCE_EXHAUSTED the disk is full .* free 32 MiB per log .*repeat/gm;
  t.equal(result.stderr.match(advice)?.length, 2, result.stderr);
  t.equal(result.status, 0);
  t.match(result.stdout, /only member of test now[^]*only member of log orders now/);
});
