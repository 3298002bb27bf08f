/** The commands for stopped nodes cover the reserved log, and leave nothing to adopt on a single node. */
import { cp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import type { LogLog } from '../../index.js';
import { open } from '../../index.js';
import { storedReplicas, systemDisk } from '../../server/index.js';
import { collect, textsOf } from '../client/helpers.js';
import { EmbeddedCluster, until } from '../support/embedded-cluster.js';
import { machineLog } from '../support/machine-log.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Shell } from './shell.js';

const root = await temporaryDirectory(t);
const at = (path: string): string => join(root, path);
const shell = new Shell();
const onNode = (name: string) => ['--data', at(name), '--id=n1', '--cluster-name=loglog'];
const recover = (name: string) => [
  'recover',
  '--data',
  at(name),
  '--id=n1',
  '--accept-loss-of=loglog',
];

async function within<T>(name: string, work: (application: LogLog) => Promise<T>): Promise<T> {
  await using application = await open({
    directory: at(name),
    handleSignals: false,
    logger: quiet,
  });
  return await work(application);
}

function write(name: string, text: string): Promise<unknown> {
  return within(name, ({ client, keys }) =>
    Promise.all([client.append(text), keys.set('key', text)]),
  );
}

/** The last entry and the key. It also checks that the node accepts writes, and has nothing to adopt. */
function contentsOf(name: string): Promise<unknown[]> {
  return within(name, async ({ client, keys }) => {
    await keys.increment('checks');
    const { unregistered } = await client.logs.list();
    const entries = textsOf(await collect(client.read()));
    return [entries.at(-1), (await keys.get('key'))?.value, ...unregistered];
  });
}

async function replicaIn(name: string): Promise<string> {
  return (await storedReplicas(systemDisk, at(name)))[0]?.location ?? '';
}

async function copy(from: string, to: string): Promise<void> {
  await cp(at(from), at(to), { recursive: true });
}

await within('shop', ({ client }) => client.append('unused'));
await shell.output(['backup', at('entries'), '--data', at('shop')]);
await write('shop', 'saved');
await shell.output(['backup', at('backup'), '--data', at('shop')]);
await write('shop', 'later');

t.test('a restore of everything does not count it as a named log', async (t) => {
  const result = await shell.json('restore', at('backup'), ...onNode('whole'));
  t.match(result, { logs: 0, keys: 1 });
  t.same(await contentsOf('whole'), ['saved', 'saved']);
});

t.test('a cluster that only appends is restored without it', async (t) => {
  await shell.output(['restore', at('entries'), ...onNode('appends')]);
  t.same(await storedReplicas(systemDisk, at('appends')), []);
});

t.test('--log _machines rewinds only the keys, and keeps later shards reachable', async (t) => {
  await copy('shop', 'keys');
  await within('keys', async ({ streams }) => {
    await streams.shard('chats/', { logs: 1 });
    await streams.create('chats/1');
  });
  const lines = await shell.lines('restore', at('backup'), '--log=_machines', ...onNode('keys'));
  t.notMatch(lines.join(), 'adopt');
  t.same(await contentsOf('keys'), ['later', 'saved']);
  t.ok(await within('keys', ({ streams }) => streams.inspect('chats/1')));
});

t.test('--log _default keeps the keys, also from a backup that predates them', async (t) => {
  for (const [backup, entry] of Object.entries({ backup: 'saved', entries: 'unused' })) {
    await copy('shop/logs', `${entry}/logs`);
    const report = await shell.output(['restore', at(backup), '--log=_default', ...onNode(entry)]);
    t.notMatch(report, 'keys and sessions are back');
    t.same(await contentsOf(entry), [entry, 'later']);
  }
});

t.test('the two logs are restored one by one', async (t) => {
  const first = await shell.run(['restore', at('backup'), '--log=_default', ...onNode('steps')]);
  t.match(first, { status: 0, stderr: 'repeat the command with --log _machines' });
  await shell.output(['restore', at('backup'), '--log=_machines', ...onNode('steps')]);
  t.same(await contentsOf('steps'), ['saved', 'saved']);
});

t.test('neither log is taken for the other, nor for that of another cluster', async (t) => {
  const asDefault = ['restore', at('backup/logs/_machines'), '--log=_default', ...onNode('wrong')];
  t.match(await shell.run(asDefault), { status: 2, stderr: 'holds state machines' });
  await copy('backup', 'swapped');
  await rm(at('swapped/logs/_machines'), { recursive: true });
  await copy('entries', 'swapped/logs/_machines');
  for (const command of [['verify'], ['restore', ...onNode('wrong')]])
    t.match(await shell.run([...command, at('swapped')]), { stderr: /DATA_CORRUPT/ });
  await write('other', 'other');
  const foreign = ['restore', at('backup'), '--log=_machines', ...onNode('other')];
  t.match(await shell.run(foreign), { stderr: /WRONG_CLUSTER/ });
  t.equal((await readdir(at('other/logs'))).length, 1);
});

t.test('a restore does without it only with --accept-partial', async (t) => {
  await copy('backup', 'partial');
  await rm(at('partial/logs'), { recursive: true });
  const restore = ['restore', at('partial'), ...onNode('without')];
  t.match(await shell.run(restore), {
    stderr: /log _machines is in the catalogue[^]*--accept-partial/,
  });
  t.match(await shell.run([...restore, '--accept-partial']), { status: 0, stderr: 'start empty' });
  t.same(await contentsOf('without'), ['saved', undefined]);
});

t.test('a recovery starts a new lineage of it', async (t) => {
  await copy('shop', 'recovered');
  const lineage = () =>
    within('recovered', async ({ client }) => (await machineLog(client).end()).lineage);
  for (const flags of [[], ['--all'], ['--log=_machines']]) {
    const before = await lineage();
    t.notMatch((await shell.lines(...recover('recovered'), ...flags)).join(), 'adopt');
    t.not(await lineage(), before);
  }
  t.same(await contentsOf('recovered'), ['later', 'later']);
});

t.test('a node that has lost it is refused, and then salvaged or given up', async (t) => {
  await copy('shop', 'lost');
  await rm(join(await replicaIn('lost'), 'log'), { recursive: true });
  await copy('lost', 'given-up');
  t.match(await shell.run(recover('lost')), {
    stderr: /cannot recover log _machines.*nothing was changed/,
  });
  const salvage = ['salvage', at('lost/jobs'), ...onNode('lost')];
  t.match(await shell.run(salvage), { stderr: /DIRECTORY_NOT_EMPTY.*--log _machines/ });
  await shell.output([...salvage, '--log=_machines']);
  t.same(await contentsOf('lost'), ['later', 'later']);
  t.match(await shell.run([...salvage, '--log=_machines']), { stderr: 'DIRECTORY_NOT_EMPTY' });

  await rm(at('given-up/jobs'), { recursive: true });
  t.match(await shell.run([...recover('given-up'), '--accept-partial']), {
    status: 0,
    stderr: 'start empty',
  });
  t.same(await contentsOf('given-up'), ['later', undefined]);
});

t.test('a single node does not start without its directory, and says what to do', async (t) => {
  for (const name of ['no-identity', 'no-logs']) await copy('shop', name);
  await rm(join(await replicaIn('no-identity'), 'identity'));
  await rm(at('no-logs/logs'), { recursive: true });
  await copy('no-logs', 'no-backup');
  for (const name of ['no-identity', 'no-logs', 'no-backup'])
    await t.rejects(contentsOf(name), { code: 'DATA_CORRUPT', message: /--log _machines/ }, name);
  await shell.output(['restore', at('backup'), '--log=_machines', ...onNode('no-logs')]);
  t.same(await contentsOf('no-logs'), ['later', 'saved']);
  await shell.output(['salvage', at('no-backup/jobs'), '--log=_machines', ...onNode('no-backup')]);
  t.same(await contentsOf('no-backup'), ['later', 'later']);
});

t.test('in a cluster, it decides a survey, and is recovered with the default log', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  const addresses = [...cluster.nodes.values()].map(({ address }) => address);
  await client.logs.create('elsewhere', { nodes: ['n1'] });
  const cursor = client.cursor('machine/counter');
  await cursor.save(0);
  await new Shell(addresses).output(['backup', at('cluster')]);
  await client.transfer('n3');
  await cluster.settled();
  await cluster.stopNode('n2');
  await cursor.save((await machineLog(client).end()).end);
  await until('a leader on n3', async () => (await machineLog(client).status()).leader === 'n3');
  const position = await cursor.position();
  await client.close();
  for (const id of ['n1', 'n3']) await cluster.stopNode(id);
  const [late = '', survivor = ''] = ['n2', 'n3'].map((id) => cluster.optionsOf(id).directory);
  t.equal((await shell.lines('survey', late, survivor)).at(-1), `furthest: ${survivor}`);

  const onMember = [
    'restore',
    at('cluster'),
    '--data',
    at('member'),
    '--id=n2',
    '--cluster-name=test',
  ];
  t.match(await shell.json(...onMember), { logs: 1 }, 'any member can restore all logs');
  const recovery = await shell.run([
    'recover',
    '--data',
    survivor,
    '--id=n3',
    '--accept-loss-of=test',
  ]);
  t.match(recovery.stderr, 'left unchanged: elsewhere;');
  await using alone = await open({ directory: survivor, handleSignals: false, logger: quiet });
  t.equal(await alone.client.cursor('machine/counter').position(), position);
});
