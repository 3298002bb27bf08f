/** Backup, restore and recovery of named logs, with real processes. */
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import type { Client } from '../../index.js';
import { connect } from '../../index.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Shell } from './shell.js';

const patient = { timeoutMs: 120_000 };
const timeout = ['--timeout', '2m'];
const safe = await temporaryDirectory(t);
const backup = join(safe, 'backup');
const archive = pathToFileURL(join(safe, 'archive')).href;
const offline = new Shell();

const dataOf = ({ nodes }: ProcessCluster): string => nodes[0]?.directory ?? '';
const restoreTo = (cluster: ProcessCluster, source: string, ...flags: string[]): string[] => [
  'restore',
  source,
  '--data',
  dataOf(cluster),
  '--id',
  'n1',
  '--cluster-name',
  'test',
  ...flags,
];
const recover = (cluster: ProcessCluster, ...flags: string[]): string[] => [
  'recover',
  '--data',
  dataOf(cluster),
  '--id',
  'n1',
  '--accept-loss-of',
  'test',
  ...flags,
];
const errorsOf = async (args: string[]): Promise<string> => (await offline.run(args)).stderr;

async function clientOf(t: Test, { addresses }: ProcessCluster): Promise<Client> {
  const client = await connect(addresses, patient);
  t.teardown(() => client.close());
  return client;
}

/** The entries of every log; those of the default log are under the empty name. */
async function contents(client: Client): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const { name } of [{ name: '' }, ...(await client.logs.list(patient)).logs]) {
    const log = name === '' ? client : client.log(name);
    await log.end(patient);
    found[name] = '';
    for await (const { data } of log.read()) found[name] += data.toString();
  }
  return found;
}

async function startAndAdopt(
  cluster: ProcessCluster,
  client: () => Promise<Client>,
  count: number,
  selection: string,
): Promise<Client> {
  await cluster.restart('n1');
  const connected = await client();
  await until(
    'unregistered replicas',
    async () => (await connected.logs.list(patient)).unregistered.length === count,
  );
  await new Shell(cluster.addresses).output(['logs', 'adopt', selection, '--replace', ...timeout]);
  return connected;
}

/** Waits until the archive and n1 have every entry. */
async function secured(log: Client): Promise<void> {
  const { end } = await log.end(patient);
  await until('the archive and n1', async () => {
    const nodes = (await log.status()).nodes.filter((node) => node.reachable);
    const isOnN1 = nodes.some(({ id, durableOffset }) => id === 'n1' && durableOffset >= end);
    return isOnN1 && nodes.some((node) => (node.archive?.archivedOffset ?? 0) >= end);
  });
}

t.test(
  'one log is restored in a running cluster, and all are recovered from one node',
  async (t) => {
    const cluster = await ProcessCluster.start(t, 3, [
      '--archive',
      archive,
      '--archive-interval',
      '1s',
    ]);
    const [shell, client] = [new Shell(cluster.addresses), await clientOf(t, cluster)];
    await client.append('0', patient);
    for (const name of ['a', 'b', 'gone']) {
      await client.logs.create(name, patient);
      await client.log(name).append(name, patient);
    }
    await shell.output(['backup', backup, '--log', 'gone', ...timeout]);
    await Promise.all([client.log('a'), client.log('gone')].map(secured));
    await client.logs.delete('gone', patient);
    t.equal((await shell.lines('backup', backup, ...timeout)).length, 3);
    t.equal((await shell.lines('backup', backup, '--all', ...timeout)).length, 3);
    t.equal((await offline.lines('verify', backup, '--all', '--json')).length, 4);
    for (const name of ['a', 'b']) await client.log(name).append('+', patient);

    const restoreA = restoreTo(cluster, backup, '--log', 'a');
    t.match(await errorsOf(restoreA), /DIRECTORY_IN_USE/);
    t.match(await errorsOf(recover(cluster, '--log', 'a')), /DIRECTORY_IN_USE/);
    await cluster.process('n1').stop();
    t.match(await errorsOf([...restoreA, '--id', 'n2']), /WRONG_NODE/);
    await offline.output(restoreA);
    t.match(await errorsOf(restoreA), /has an unregistered copy of log a/);
    await startAndAdopt(cluster, async () => client, 1, 'a');
    await client.log('a').append('!', patient);
    t.same(await contents(client), { '': '0', a: 'a!', b: 'b+' });

    await Promise.all([client, client.log('a'), client.log('b')].map(secured));
    await cluster.killNodes(cluster.ids);
    await cp(join(safe, 'archive'), join(safe, 'archive-copy'), { recursive: true });
    t.match(await offline.json('survey', dataOf(cluster), '--log', 'b'), { ok: true, entries: 2 });
    await offline.output(recover(cluster, '--all'));
    await cluster.restart('n1');
    const recovered = await clientOf(t, cluster);
    t.same((await recovered.logs.list(patient)).unregistered, []);
    t.same(await contents(recovered), { '': '0', a: 'a!', b: 'b+' });
  },
);

t.test('the archive restores the current lineage of every log that exists', async (t) => {
  const cluster = await ProcessCluster.plan(t, 1);
  await offline.output(['verify', `${archive}-copy`, '--log', 'b']);
  t.match(
    await errorsOf(restoreTo(cluster, `${archive}-copy`, '--until', '500')),
    /add --log _default/,
  );
  await offline.output(restoreTo(cluster, `${archive}-copy`));
  await cluster.restart('n1');
  t.same(await contents(await clientOf(t, cluster)), { '': '0', a: 'a!', b: 'b+' });
});

t.test(
  'a log that is missing from a backup fails the restore, but not the other logs',
  { skip: atQuickSize },
  async (t) => {
    const cluster = await ProcessCluster.plan(t, 1);
    const partial = join(safe, 'partial');
    await cp(backup, partial, { recursive: true });
    await rm(join(partial, 'logs', 'a'), { recursive: true });
    t.match(
      await errorsOf(restoreTo(cluster, partial, '--all')),
      /error: UNKNOWN_LOG could not restore log a;/,
    );
    const verified = await offline.run(['verify', partial, '--all']);
    t.equal(verified.status, 1);
    t.match(verified.stdout.toString(), /problem: .* log a is in the catalogue, but missing/);
    await cp(join(backup, 'logs', 'a'), join(partial, 'logs', 'a'), { recursive: true });
    t.match((await offline.lines(...restoreTo(cluster, partial, '--all')))[1], /named logs: 2$/);
    await offline.output(restoreTo(cluster, backup, '--log', 'gone'));
    const client = await startAndAdopt(cluster, () => clientOf(t, cluster), 1, '--all');
    t.same(await contents(client), { '': '0', a: 'a', b: 'b', gone: 'gone' });
  },
);
