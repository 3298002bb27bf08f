/** The named logs and shards of an application through growth, recovery and restore, without an operator's help. */
import { spawn } from 'node:child_process';
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { resultOf } from '../cli/shell.js';
import { collect, textsOf } from '../client/helpers.js';
import type { LogLog } from '../../index.js';
import { Node, open } from '../../index.js';
import { systemDisk } from '../../server/index.js';
import { loglogProgram } from '../support/program.js';
import { atQuickSize, threadAtFullSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { freePorts, until } from '../support/host-process.js';
import { text, textOf } from '../streams/simulated-streams.js';

const ids = ['n1', 'n2', 'n3'];
const running = new Map<string, LogLog>();
const stop = (...some: string[]) => Promise.all(some.map(async (id) => running.get(id)?.close()));
const root = await temporaryDirectory(t, () => stop(...ids));
const peers = Object.fromEntries(
  (await freePorts(3)).map((port, i) => [`n${i + 1}`, `127.0.0.1:${port}`]),
);

async function start(id: string, options: object = { id, peers }): Promise<LogLog> {
  const instance = await open({
    directory: join(root, id),
    handleSignals: false,
    ...threadAtFullSize,
    ...options,
  });
  running.set(id, instance);
  return instance;
}

const startAll = () => Promise.all([start('n1'), start('n2'), start('n3')]);
const erase = (...some: string[]) =>
  Promise.all(some.map((id) => rm(join(root, id), { recursive: true })));

async function loglog(line: string): Promise<string> {
  const child = spawn(process.execPath, [loglogProgram, ...line.split(' ')], { cwd: root });
  const { status, stdout, stderr } = await resultOf(child);
  if (status !== 0) throw new Error(`loglog ${line}: ${stderr}`);
  return `${String(stdout)}${stderr}`;
}

async function untilReplicated({ client }: LogLog): Promise<void> {
  await until('three replicas of every log but one', async () => {
    const { logs } = await client.logs.list();
    return logs.every(
      ({ name, nodes, state }) => state === 'ready' && nodes.length === (name === 'local' ? 1 : 3),
    );
  });
}

async function contentsOf({ client, streams }: LogLog): Promise<string[]> {
  const entries = textsOf(await collect(client.log('orders').read()));
  return [...entries, await textOf(streams.read('chats/1'))];
}

t.test('growth replicates the logs, except one that was created with one replica', async (t) => {
  const { client, streams } = await start('n1', {});
  await client.logs.create('orders');
  await client.logs.create('local', { replicaCount: 1 });
  await loglog('streams shard chats/ --logs 2 --data n1');
  await client.log('orders').append('tea');
  await streams.create('chats/1', text);
  await streams.append('chats/1', 'one');
  await loglog('backup early --data n1');
  await stop('n1');

  const [, second] = await startAll();
  await untilReplicated(second);
  await loglog('logs delete local --yes --data n1');
  await stop('n1');
  await second.streams.append('chats/1', 'two');
  await second.keys.set('first', 'use of keys');
  t.same(await contentsOf(second), ['tea', 'onetwo']);
  await stop('n2', 'n3');
});

t.test('recovered logs need no adoption before the application starts', async (t) => {
  await erase('n1', 'n3');
  await loglog('recover --all --data n2 --id n2 --accept-loss-of loglog');
  t.equal(await loglog('logs adopt --all --replace --data n2'), 'every log is registered\n');
  const [first, second] = await startAll();
  t.same(await contentsOf(second), ['tea', 'onetwo']);
  await untilReplicated(second);
  await first.client.log('orders').append('milk');
  await loglog('backup nightly --data n1');
  await stop(...ids);
});

t.test('the scheduled backup continues after the restore of an older one', async (t) => {
  await erase(...ids);
  await loglog('restore early --data n1');
  const restored = await start('n1', {});
  await restored.client.log('orders').append('coffee');
  t.match(await loglog('backup nightly --data n1'), /moved to nightly.previous-\d{4}-/);
  const lock = await systemDisk.lock(join(root, 'nightly/logs/orders'));
  await t.rejects(loglog('backup nightly --data n1'), /could not back up log orders/);
  await lock.release();
  t.match(await loglog('restore nightly --data partial'), /backup to nightly did not finish/);
  t.notMatch(await loglog('backup nightly --data n1'), 'moved');
  await stop('n1');

  const kept = (await readdir(join(root, 'nightly'))).find((name) => name.startsWith('previous'));
  for (const [id, source, expected] of [
    ['n2', 'nightly', ['tea', 'coffee', 'one']],
    ['n3', `nightly/${kept}`, ['tea', 'milk', 'onetwo']],
  ] as const) {
    await loglog(`verify ${source} --all`);
    t.notMatch(await loglog(`restore ${source} --data ${id}`), 'did not finish');
    t.same(await contentsOf(await start(id, {})), expected, source);
    await stop(id);
  }
  await erase('n2', 'n3');
});

t.test(
  'a start completes a growth that has left the logs behind',
  { skip: atQuickSize },
  async (t) => {
    const options = (id: string) => ({
      id,
      clusterName: 'loglog',
      directory: join(root, id),
      peers,
    });
    const nodes = await Promise.all(ids.map((id) => Node.start(options(id))));
    await nodes[0]?.grow();
    await Promise.all(nodes.map((node) => node.stop()));
    const [, second] = await startAll();
    await untilReplicated(second);
    await stop('n1');
    t.same(await contentsOf(second), ['tea', 'coffee', 'one']);
  },
);

t.test(
  'salvaged shards need no adoption before the application starts',
  { skip: atQuickSize },
  async (t) => {
    await stop(...ids);
    await erase('n2/logs');
    await loglog('salvage n2/streams --data salvaged --id n1 --cluster-name loglog');
    await using application = await start('salvaged', {});
    t.equal(await textOf(application.streams.read('chats/1')), 'one');
  },
);
