/** Release 0.1.0, built from git history, together with the current code. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import type { Client, ReadOptions } from '../../index.js';
import { connect, Node } from '../../index.js';
import { packageVersion } from '../../proto/generated.js';
import { entriesOf, untilArchive, untilEvicted } from '../server/archive/archive-processes.js';
import { archiveUrl, startSeaweed, withoutSeaweed } from '../support/seaweed.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { skipFileAtQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Application } from './application.js';
import { messagesOf, nextOffset, openApplication, snapshotBytes } from './application.js';
import type { Release } from './releases.js';
import { buildRelease, current, loglog } from './releases.js';
import { switchNode } from './rolling-restart.js';
import { scaleOut } from './scale-out.js';

// Every run checks the stored data and the names of this release, in stored-releases.slow.ts.
skipFileAtQuickSize(t);

const previous = await buildRelease(t, '0.1.0');

async function startCluster(t: Test, { program }: Release, count: number): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.plan(t, count, ['--segment-bytes', '64KiB']);
  await cluster.start(program);
  return cluster;
}

/** Otherwise the streams of a new cluster start at a version that 0.1.0 does not support. */
async function useStreamsAsPrevious(t: Test, addresses: readonly string[]): Promise<void> {
  await using application = await openApplication(previous, addresses, await temporaryDirectory(t));
  await application.request('PUT', 'earlier', [0]);
}

async function textsOf(client: Client, options: ReadOptions = {}): Promise<string[]> {
  const texts: string[] = [];
  for await (const { data } of client.read({ ...options, verify: true }))
    texts.push(data.toString());
  return texts;
}

/** Submits commands until a snapshot is in the log, and returns its offset. */
async function submitUntilSnapshot({ client, machine }: Application): Promise<number> {
  const cursor = client.cursor(`machine/${machine.name}`);
  let position = 0;
  while (position < 3 * snapshotBytes) {
    await machine.submit('command'.repeat(1000));
    position = (await cursor.position()) ?? 0;
  }
  return position;
}

for (const [one, other] of [
  [previous, current],
  [current, previous],
] as const) {
  t.test(`the ${one.name} client and command line work with ${other.name} nodes`, async (t) => {
    const { addresses } = await startCluster(t, other, 3);
    await using client = await one.library.connect(addresses);
    const followed = textsOf(client, { follow: true, limit: 5 });
    const { end } = await client.append(['a', 'b'], { key: 'once' });
    t.match(await client.append(['a', 'b'], { key: 'once' }), { existing: true, end });
    await t.rejects(client.append('late', { expect: 0 }), { code: 'CONDITION_FAILED', end });
    // Large enough to be uploaded to every node.
    const large = 'x'.repeat(200_000);
    await using writer = client.writer({ producer: 'orders' });
    await (
      await writer.write(large)
    ).durable;
    const cli = (...args: string[]) => loglog(one, ...args, '--cluster', addresses.join());
    await cli('append', 'c');
    await client.fence('lease');
    await t.rejects(client.append('d', { token: 'stale' }), { code: 'TOKEN_MISMATCH' });
    const { offset } = await client.append('d', { token: 'lease' });
    t.same(await followed, ['a', 'b', large, 'c', 'd']);
    t.equal(await cli('tail', '--last', '2'), 'c\nd\n');
    await client.cursor('billing').save(offset);
    t.match(await client.cursors(), [{ name: 'billing', offset }]);
    t.equal(JSON.parse(await cli('members', '--json')).members.length, 3);
    t.ok((await client.trim(offset)).firstOffset > 0);
  });

  t.test(`a ${other.name} machine starts from a ${one.name} snapshot`, async (t) => {
    const { addresses } = await startCluster(t, current, 1);
    await useStreamsAsPrevious(t, addresses);
    await using first = await openApplication(one, addresses, await temporaryDirectory(t));
    await submitUntilSnapshot(first);
    const count = await first.machine.submit('last');
    await using second = await openApplication(other, addresses, await temporaryDirectory(t));
    t.strictSame(await second.state(), await first.state());
    t.ok(second.applyCalls() < count, 'earlier commands came from the snapshot');
  });

  t.test(`${other.name} opens the data directory and stores of ${one.name}`, async (t) => {
    // A new cluster starts with the formats of its release.
    const cluster = await startCluster(t, previous, 1);
    await cluster.process('n1').stop();
    await cluster.restart('n1', one.program);
    await useStreamsAsPrevious(t, cluster.addresses);
    const stores = await temporaryDirectory(t);
    const names = ['chat', 'caf%C3%A9', 'u/a%40b', 'u/c@d', 'na%c3%afve', 'a%7Eb'];
    const offsets = new Map<string, string>();
    const before = await openApplication(one, cluster.addresses, stores);
    for (const name of names) {
      offsets.set(name, nextOffset(await before.request('PUT', name, [{ name }])));
      await before.request('POST', name, [' two']);
    }
    await submitUntilSnapshot(before);
    const count = await before.machine.submit('last');
    const state = await before.state();
    await before[Symbol.asyncDispose]();
    await cluster.killNodes(['n1']);

    await cluster.restart('n1', other.program);
    await using after = await openApplication(other, cluster.addresses, stores);
    t.strictSame(await after.state(), state);
    t.equal(after.applyCalls(), 0, 'the store was reused');
    t.equal(await after.machine.submit('next'), count + 1);
    for (const name of names) {
      await after.request('POST', name, [3]);
      t.strictSame(await messagesOf(after, name), [{ name }, ' two', 3], name);
      t.strictSame(await messagesOf(after, name, offsets.get(name)), [' two', 3], 'saved offset');
    }
  });
}

t.test('stores of 0.1.0 keep data that has been trimmed from the log', async (t) => {
  const cluster = await startCluster(t, previous, 1);
  const stores = await temporaryDirectory(t);
  const before = await openApplication(previous, cluster.addresses, stores);
  await before.request('PUT', 'chat', ['trimmed']);
  const position = await submitUntilSnapshot(before);
  await before.request('POST', 'chat', ['kept']);
  const state = await before.state();
  t.ok((await before.client.trim(position)).firstOffset > 0);
  await before[Symbol.asyncDispose]();
  await cluster.stop();
  await cluster.start();
  await using after = await openApplication(current, cluster.addresses, stores);
  t.strictSame(await after.state(), state);
  t.strictSame(await messagesOf(after, 'chat'), ['trimmed', 'kept']);
});

t.test('a backup of 0.1.0 is verified, continued and restored', async (t) => {
  const cluster = await startCluster(t, previous, 1);
  const root = await temporaryDirectory(t);
  const backup = join(root, 'backup');
  await using source = await connect(cluster.addresses);
  await source.append('x'.repeat(100_000));
  await source.trim((await source.append('kept', { key: 'once' })).offset);
  for (const [index, release] of [previous, current].entries()) {
    await cluster.stop();
    await cluster.start(release.program);
    await source.append(release.name);
    await loglog(release, 'backup', backup, '--cluster', cluster.addresses.join());
    t.match(JSON.parse(await loglog(current, 'verify', backup, '--json')), { ok: true });
    const directory = join(root, `restored-${index}`);
    await loglog(current, 'restore', backup, '--data', directory, '--id=n1', '--cluster-name=copy');
    await using node = await Node.start({ id: 'n1', clusterName: 'copy', directory });
    await using client = node.client();
    t.same(
      (await textsOf(client)).slice(-2 - index),
      ['kept', previous.name, current.name].slice(0, 2 + index),
    );
    t.match(await client.append('kept', { key: 'once' }), { existing: true });
  }
});

/** Writes numbered items to the log, the machine and a stream, and records the acknowledged ones. */
async function load(
  application: Application,
  name: string,
  acknowledged: string[],
  signal: AbortSignal,
): Promise<void> {
  await using writer = application.client.writer({ producer: name });
  while (!signal.aborted) {
    const item = `${name} ${acknowledged.length}`;
    await Promise.all([
      (await writer.write(item)).durable,
      application.machine.submit(item.padEnd(acknowledged.length % 10 === 0 ? 20_000 : 0)),
      application.request('POST', 'shared', [item]),
    ]);
    acknowledged.push(item);
    await sleep(5);
  }
}

t.test('a rolling upgrade and rollback lose nothing while both releases write', async (t) => {
  const cluster = await startCluster(t, previous, 3);
  await using older = await openApplication(
    previous,
    cluster.addresses,
    await temporaryDirectory(t),
  );
  await using newer = await openApplication(
    current,
    cluster.addresses,
    await temporaryDirectory(t),
  );
  await older.request('PUT', 'shared');
  const written: Record<'older' | 'newer', string[]> = { older: [], newer: [] };
  const stop = new AbortController();
  const roll = async (): Promise<void> => {
    const steps = [
      ['n1', current],
      ['n2', current],
      ['n1', previous],
      ['n3', current],
      ['n1', current],
    ] as const;
    for (const [id, release] of steps) {
      await switchNode(cluster, newer.client, id, release);
      for (const items of Object.values(written)) {
        const target = items.length + 30;
        while (items.length < target) await sleep(20, undefined, { signal: stop.signal });
      }
    }
    await loglog(current, 'upgrade', 'finalize', '--cluster', cluster.addresses.join());
  };
  const tasks = [
    roll(),
    load(older, 'older', written.older, stop.signal),
    load(newer, 'newer', written.newer, stop.signal),
  ];
  await Promise.all(tasks.map((task) => task.finally(() => stop.abort())));

  t.equal(await older.machine.submit('last'), written.older.length + written.newer.length + 1);
  t.strictSame(await newer.state(), await older.state());
  const messages = await messagesOf(newer, 'shared');
  t.strictSame(await messagesOf(older, 'shared'), messages);
  const logs = await Promise.all(cluster.ids.map((node) => textsOf(newer.client, { node })));
  for (const [name, items] of Object.entries(written)) {
    for (const copy of [messages, ...logs]) {
      t.strictSame(
        copy.filter((item) => String(item).startsWith(name)),
        items,
        `${name}: each item once, in order`,
      );
    }
  }
  const { nodes } = await newer.client.status();
  t.match(
    nodes,
    cluster.ids.map(() => ({ incarnation: 1, version: packageVersion })),
  );
  t.not(packageVersion, previous.name, 'the releases can be told apart');
});

t.test('a cluster of 0.1.0 is upgraded to an archive, which its clients can read', async (t) => {
  if (!withoutSeaweed) await startSeaweed(t);
  const root = await temporaryDirectory(t);
  const url = withoutSeaweed ? pathToFileURL(join(root, 'archive')).href : archiveUrl;
  const flags = ['--segment-bytes', '64KiB'];
  const cluster = await ProcessCluster.plan(t, 3, flags);
  await cluster.start(previous.program);
  await using client = await connect(cluster.addresses);
  await using older = await openApplication(previous, cluster.addresses, join(root, 'running'));
  for (let count = 0; count < 20; count++) await older.client.append(String(count).repeat(20_000));
  await older.request('PUT', 'chat', ['before']);
  await submitUntilSnapshot(older);
  const entries = await entriesOf(older.client);
  const { end } = await client.end();

  flags.push('--archive', url, '--archive-interval', '1s', '--retain-bytes', '128KiB');
  for (const id of cluster.ids) await switchNode(cluster, client, id, current);
  await untilArchive(client, ({ problem = '' }) => problem.includes('loglog upgrade'));
  await loglog(current, 'upgrade', 'finalize', '--cluster', cluster.addresses.join());
  await untilArchive(client, ({ archivedOffset = 0 }) => archivedOffset > end);
  await older.request('POST', 'chat', ['after']);
  // Otherwise eviction would wait for the first snapshot of the streams.
  for (const { name } of await client.cursors()) await client.cursor(name).remove();
  await untilEvicted(client);

  t.same(await entriesOf(older.client, { from: 0, to: end }), entries);
  await using rebuilt = await openApplication(previous, cluster.addresses, join(root, 'rebuilt'));
  t.strictSame(await rebuilt.state(), await older.state());
  t.strictSame(await messagesOf(rebuilt, 'chat'), ['before', 'after']);
  t.match(await loglog(current, 'verify', url), 'no problems found');
});

t.test('tiering packs a store of 0.1.0 in place, and stops gateways of 0.1.0', async (t) => {
  const root = await temporaryDirectory(t);
  const archive = pathToFileURL(join(root, 'archive')).href;
  const { addresses } = await EmbeddedCluster.start(t, 1, { archive });
  const open = (release: Release, name: string) =>
    openApplication(release, addresses, join(root, name));
  await using running = await open(previous, 'running');
  const offset = nextOffset(await running.request('PUT', 'chat', ['a']));
  await running.request('POST', 'chat', ['b']);
  await (await open(previous, 'store'))[Symbol.asyncDispose]();
  {
    await using newer = await open(current, 'store');
    await loglog(current, 'streams', 'enable-tiering', '--cluster', addresses.join());
    for await (const { data } of newer.client.read({ follow: true }))
      if (data.includes('"replaces":')) break;
    await newer.request('POST', 'chat', ['c']);
    t.strictSame(await messagesOf(newer, 'chat', offset), ['b', 'c']);
  }
  await t.rejects(running.request('GET', 'chat'), /503/);
  for (const name of ['store', 'empty']) {
    const directory = join(root, name, 'streams');
    await t.rejects(previous.library.Streams.open(running.client, { directory }), {
      code: 'FORMAT_UNKNOWN',
    });
  }
});

t.test('a cluster of 0.1.0 grows to six nodes and twelve logs', (t) => scaleOut(t, previous));
