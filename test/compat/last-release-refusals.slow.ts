/** The last release and the current code refuse each other, and name both releases and the remedy. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { connect, open } from '../../index.js';
import { packageVersion } from '../../proto/generated.js';
import { peerVersions } from '../../server/raft/types.js';
import { until } from '../support/host-process.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { owned } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Release } from './releases.js';
import { buildLastRelease, current, lastVersion, loglog, moduleUrl } from './releases.js';

const previous = await buildLastRelease(t);

function run(t: Parameters<typeof owned>[0], ...args: string[]): { output: string } {
  const child = owned(t, spawn(process.execPath, args));
  const printed = { output: '' };
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (printed.output += chunk.toString()));
  return printed;
}

t.test('at the peer handshake, and at the first status of a client', async (t) => {
  const cluster = await ProcessCluster.plan(t, 3);
  await cluster.start(previous.program);
  await t.rejects(connect(cluster.addresses), {
    code: 'PROTOCOL_VERSION',
    message: `runs LogLog ${lastVersion}, and this client runs ${packageVersion}; upgrade the nodes first`,
  });
  await cluster.process('n1').stop();
  const args = [...cluster.argumentsOf(cluster.process('n1').plan), '--log-level', 'warn'];
  const node = run(t, current.program, ...args);
  // The node that rejects a connection words the reason.
  const refusals = {
    'rejected a node': `n[23] runs LogLog ${lastVersion}, n1 runs ${packageVersion}; stop all nodes`,
    'no connection to a peer': `n1 runs LogLog ${packageVersion}, n[23] runs ${lastVersion}; stop all nodes`,
  };
  const linesWith = (message: string): string[] =>
    node.output.split('\n').filter((line) => line.includes(`"msg":"${message}"`));
  for (const [message, refusal] of Object.entries(refusals)) {
    await until(`both peers in '${message}'`, () => linesWith(message).length >= 2);
    for (const line of linesWith(message)) t.match(line, new RegExp(refusal));
  }
});

t.test('at the first stream write of its client, which can still use the log', async (t) => {
  const directory = await temporaryDirectory(t);
  await using server = await open({ directory, listen: '127.0.0.1:0', handleSignals: false });
  await server.streams.create('orders', { contentType: 'text/plain' });
  const client = run(
    t,
    '--input-type=module',
    '--eval',
    `const { open } = await import(${JSON.stringify(moduleUrl(previous, 'index.js'))});
    const { client, streams, close } = await open({ cluster: ${JSON.stringify(server.node?.address)} });
    const print = (call) => call.then(() => 'done', (error) => error.message).then(console.log);
    await print(client.append('entry'));
    await print(streams.append('orders', 'tea'));
    await print(streams.consume('billing', { prefix: 'orders' }, () => {}));
    await close();
    console.log('closed');`,
  );
  await until('the end of the client', () => client.output.includes('closed'));
  const refusal = `this client runs an earlier release, and the node runs ${packageVersion}; upgrade the client`;
  t.same(client.output.split('\n'), ['done', refusal, refusal, 'closed', '']);
  t.same(await Readable.from(server.streams.read('orders')).toArray(), [], 'nothing is stored');
});

for (const [owner, other] of [
  [previous, current],
  [current, previous],
] as const)
  t.test(`on a data directory whose owner runs ${owner.name}`, async (t) => {
    const directory = await temporaryDirectory(t);
    const open = (release: Release) =>
      run(
        t,
        '--input-type=module',
        '--eval',
        `const { open } = await import(${JSON.stringify(moduleUrl(release, 'index.js'))});
        const { keys } = await open({ directory: ${JSON.stringify(directory)} }).catch((error) => {
          console.log(error.code, error.message);
          process.exit();
        });
        setInterval(async () => console.log('count', (await keys.increment('count')).value), 100);`,
      );
    const first = open(owner);
    await until('the owner', () => first.output.includes('count'));
    const second = open(other);
    await until('the refusal', () => second.output.endsWith('\n'));
    t.match(second.output, /^PROTOCOL_VERSION .*; (stop all processes|restart this process)/);
    for (const version of [lastVersion, packageVersion]) t.match(second.output, version);
    const { length } = first.output;
    await until('a further write of the owner', () => first.output.length > length);
    t.match(first.output, /^(count \d+\n)+$/);
  });

for (const [owner, other] of [
  [previous, current],
  [current, previous],
] as const)
  t.test(`in a process whose instance belongs to a copy of ${owner.name}`, async (t) => {
    const options = { directory: await temporaryDirectory(t), handleSignals: false, logger: quiet };
    const { client, keys, close } = await owner.library.open(options);
    const refusal = { code: 'PROTOCOL_VERSION', message: packageVersion };
    await t.rejects(other.library.open(options), refusal);
    await t.rejects(other.library.Machine.open(client, { name: 'counter', apply() {} }), refusal);
    await t.rejects(other.library.Streams.open(client), refusal);
    t.equal((await keys.increment('count')).value, 1, 'the instance keeps working');
    await close();
  });

t.test('in a scheduled backup of the last release, which takes no new write', async (t) => {
  const root = await temporaryDirectory(t);
  const [directory, backup] = [join(root, 'data'), join(root, 'backup')];
  const restored = join(root, 'restored');
  const options = { directory, handleSignals: false, logger: quiet };
  const before = await previous.library.open(options);
  await before.keys.set('written by', 'the last release');
  await before.close();
  await loglog(previous, 'backup', backup, '--data', directory);

  await using upgraded = await open({ ...options, listen: '127.0.0.1:0' });
  await until('the upgrade of the reserved log', async () => {
    const [node] = (await upgraded.client.log('_machines').status()).nodes;
    return node?.reachable === true && node.clusterVersion === peerVersions.min;
  });
  await upgraded.keys.set('written by', 'this release');
  const cluster = upgraded.node?.address ?? '';
  await t.rejects(loglog(previous, 'backup', backup, '--cluster', cluster), /FORMAT_UNKNOWN/);

  await loglog(previous, 'restore', backup, '--data', restored);
  await using back = await previous.library.open({ ...options, directory: restored });
  t.equal((await back.keys.get('written by'))?.value, 'the last release');
});

t.test('on a stopped directory that this release has created', async (t) => {
  const options = { directory: await temporaryDirectory(t), handleSignals: false };
  await (await open(options)).close();
  await t.rejects(previous.library.open(options), { code: 'FORMAT_UNKNOWN' });
});

t.test('on a stopped directory that this release has opened, however briefly', async (t) => {
  const options = { directory: await temporaryDirectory(t), handleSignals: false };
  await (await previous.library.open(options)).close();
  // The first heartbeat follows after a tenth of the election timeout.
  await (await open({ ...options, electionTimeoutMs: 600_000 })).close();
  await t.rejects(previous.library.open(options), { code: 'FORMAT_UNKNOWN' });
});
