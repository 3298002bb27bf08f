/** Release 0.2.0, built from git history, together with the current code. */
import { cp, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { Client } from '../../index.js';
import { connect, Node } from '../../index.js';
import {
  entriesOf,
  fingerprint,
  untilArchive,
  untilArchived,
  untilEvicted,
} from '../server/archive/archive-processes.js';
import { Shell } from '../cli/shell.js';
import { skipFileAtQuickSize } from '../support/sizes.js';
import type { Site } from './archived-shop.js';
import { opensWhole, rollsUnderLoad, startSite, untilClean } from './archived-shop.js';
import { upgradesToLargeWrites } from './large-writes.js';
import { mixedZones } from './mixed-zones.js';
import { runsGuides } from './public-surface.js';
import { buildRelease, current, loglog } from './releases.js';
import { patient } from './shop.js';
import { upgradesStreams } from './streams-upgrade.js';

// Every run checks the stored data and the names of this release, in stored-releases.slow.ts.
skipFileAtQuickSize(t);

const previous = await buildRelease(t, '0.2.0');

t.test('the programs in the guides of 0.2.0 run', (t) => runsGuides(t, previous));
t.test('gateways of 0.2.0 work until the streams are upgraded', (t) =>
  upgradesStreams(t, previous),
);
t.test('large writes begin with finalize, and survive SIGKILL', (t) =>
  upgradesToLargeWrites(t, previous),
);

t.test('zones are checked and spread while 0.2.0 leads', (t) => mixedZones(t, previous));

t.test('the data directory, stores, backup and archive of 0.2.0 open whole', async (t) => {
  const [before, after] = await opensWhole(t, previous);
  t.notOk(before.some((path) => path.includes('/link/')));
  const isLinked = (segment: string): boolean => {
    const [, prefix, offset] = /^(.*)\/log\/(\d+)\.segment$/.exec(segment) ?? [];
    return after.some((path) => path.startsWith(`${prefix}/link/`) && path.includes(`-${offset}-`));
  };
  const segments = before.filter((path) => path.endsWith('.segment'));
  t.same(segments.filter(isLinked), segments, 'every segment has gained its link');
});

t.test('a rolling upgrade and rollback lose nothing while both releases write', (t) =>
  rollsUnderLoad(t, previous),
);

async function appendFilled(client: Client, fill: string, count: number): Promise<string[]> {
  const entries: string[] = [];
  for (let index = 0; index < count; index++) {
    const data = Buffer.alloc(20_000, `${fill} ${index} `);
    entries.push(fingerprint((await client.append(data, patient)).offset, data));
  }
  return entries;
}

/** Under 0.2.0, reverts the node to a copy and writes other entries of the same size. Returns the acknowledged ones. */
async function revertToCopy({ cluster, root }: Site, client: Client): Promise<string[]> {
  const [data, copy] = [cluster.process('n1').plan.directory, join(root, 'copy')];
  const common = await appendFilled(client, 'common', 6);
  await untilArchived(client);
  await cluster.stop();
  await cp(data, copy, { recursive: true });
  await cluster.start(previous.program);
  await appendFilled(client, 'abandoned', 24);
  await untilArchived(client);
  await cluster.stop();
  await rm(data, { recursive: true });
  await cp(copy, data, { recursive: true });
  // An outage until the log has overtaken the archive. Otherwise 0.2.0 overwrites some objects, depending on timing.
  const archive = join(root, 'archive');
  await rename(archive, `${archive}-away`);
  await writeFile(archive, '');
  await cluster.start(previous.program);
  const kept = await appendFilled(client, 'kept', 30);
  await cluster.stop();
  await rm(archive);
  await rename(`${archive}-away`, archive);
  await cluster.start(previous.program);
  await untilArchived(client);
  return [...common, ...kept];
}

t.test('entries that 0.2.0 evicted in favor of another history are not served', async (t) => {
  const site = await startSite(t, previous, 1);
  const { cluster, flags, url } = site;
  await using client = await connect(cluster.addresses, patient);
  const acknowledged = await revertToCopy(site, client);
  await cluster.stop();
  flags.push('--retain-bytes', '128KiB');
  await cluster.start(previous.program);
  const offsets = acknowledged.map((entry) => parseInt(entry));
  await untilEvicted(client, offsets[20]);
  const isForeign = (entry: string): boolean => !acknowledged.includes(entry);
  const misread = await entriesOf(client, { from: offsets[12] ?? 0, limit: 1 });
  t.equal(misread.filter(isForeign).length, 1, '0.2.0 returns an abandoned entry');

  await cluster.stop();
  await cluster.start();
  for (const from of [0, offsets[12] ?? 0]) {
    const read: string[] = [];
    await t.rejects(entriesOf(client, { from }, read), { code: 'DATA_CORRUPT' });
    t.same(read.filter(isForeign), []);
  }
  await untilArchive(client, ({ problem = '' }) => problem.includes('another history'));
  const shell = new Shell(cluster.addresses);
  const { status, stdout } = await shell.run(['status']);
  t.equal(status, 3);
  t.match(stdout.toString(), 'another history');
  t.equal((await new Shell().run(['verify', url])).status, 1);

  const remedy = Number(/'loglog trim (\d+)'/.exec(stdout.toString())?.[1]);
  const remaining = acknowledged.filter((entry) => parseInt(entry) >= remedy);
  t.ok(remaining.length > 0);
  await shell.output(['trim', String(remedy), '--timeout', '2m']);
  await untilClean(cluster);
  t.same(await entriesOf(client), remaining);
  const directory = join(site.root, 'restored');
  await loglog(current, 'restore', url, '--data', directory, '--id=n1', '--cluster-name=copy');
  await using node = await Node.start({ id: 'n1', clusterName: 'copy', directory });
  await using copy = node.client();
  t.same(await entriesOf(copy, { verify: true }), remaining);
});

t.test(
  'another history in an archive of 0.2.0 stops eviction until the archive moves',
  async (t) => {
    const site = await startSite(t, previous, 1);
    const { cluster, flags, url } = site;
    await using client = await connect(cluster.addresses, patient);
    const acknowledged = await revertToCopy(site, client);
    await cluster.stop();
    flags.push('--retain-bytes', '128KiB');
    await cluster.start();
    const archive = await untilArchive(client, ({ problem = '' }) =>
      problem.includes('another history'),
    );
    t.equal(archive.localOffset, 0);
    t.same(await entriesOf(client), acknowledged);

    await cluster.stop();
    flags[flags.indexOf(url)] = `${url}-new`;
    await cluster.start();
    await untilEvicted(client, parseInt(acknowledged[20] ?? ''));
    await untilClean(cluster);
    t.same(await entriesOf(client), acknowledged);
    t.match(await loglog(current, 'verify', `${url}-new`), 'no problems found');
  },
);
