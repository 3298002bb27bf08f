/**
 * Archives in which 0.2.0 mixed two histories. Commit 887d993f wrote the fixtures, with one node, 64 KiB segments and entries of
 * 20 KB. The node archived 6 entries, and its directory was copied. It archived 24 more, which were abandoned when the copy
 * replaced the directory. It then appended 30 others of the same size during an outage of the archive, and afterward took the
 * abandoned segments for its own. `expected.json` has the fingerprints of the 36 entries of the surviving history.
 *
 * - `0.2.0-diverged`: `data` still has every entry.
 * - `0.2.0-diverged-evicted`: with `--retain-bytes 128KiB`, 0.2.0 then evicted at least the first 21 entries. It returned an
 *   abandoned entry in place of the 13th.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import type { Client } from '../../index.js';
import { connect, Node } from '../../index.js';
import { Shell } from '../cli/shell.js';
import { entriesOf, untilArchive, untilEvicted } from '../server/archive/archive-processes.js';
import { untilClean } from './archived-shop.js';
import { current, loglog } from './releases.js';
import { patient } from './shop.js';
import { expectedIn, serveData, unpack } from './stored-release.js';

/** The log records the URL of its archive. This one follows the working directory, so the fixtures can be unpacked anywhere. */
const url = 'file:///proc/self/cwd/archive';
const onLinux = { skip: process.platform !== 'linux' && 'the URL of the archive needs /proc' };

/** Serves the fixture with a retention that asks for eviction. */
async function serve(t: Test, fixture: string) {
  const root = await unpack(t, fixture);
  const previous = process.cwd();
  process.chdir(root);
  t.teardown(() => process.chdir(previous));
  const flags = ['--segment-bytes', '64KiB', '--retain-bytes', '128KiB'];
  flags.push('--archive-interval', '1s', '--archive', url);
  const cluster = await serveData(t, root, flags);
  return { root, flags, cluster, acknowledged: await expectedIn<string[]>(root) };
}

function untilDivergenceReported(client: Client) {
  return untilArchive(client, ({ problem = '' }) => problem.includes('another history'));
}

t.test(
  'entries that 0.2.0 evicted in favor of another history are not served',
  onLinux,
  async (t) => {
    const { root, cluster, acknowledged } = await serve(t, '0.2.0-diverged-evicted');
    await using client = await connect(cluster.addresses, patient);
    for (const from of [0, parseInt(acknowledged[12] ?? '')]) {
      const read: string[] = [];
      await t.rejects(entriesOf(client, { from }, read), { code: 'DATA_CORRUPT' });
      t.same(
        read.filter((entry) => !acknowledged.includes(entry)),
        [],
      );
    }
    await untilDivergenceReported(client);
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
    await cluster.stop();
    const directory = join(root, 'restored');
    await loglog(current, 'restore', url, '--data', directory, '--id=n1', '--cluster-name=copy');
    await using node = await Node.start({
      id: 'n1',
      clusterName: 'copy',
      directory,
      logger: quiet,
    });
    await using copy = node.client();
    t.same(await entriesOf(copy, { verify: true }), remaining);
  },
);

t.test(
  'another history in an archive of 0.2.0 stops eviction until the archive moves',
  onLinux,
  async (t) => {
    const { root, flags, cluster, acknowledged } = await serve(t, '0.2.0-diverged');
    await using client = await connect(cluster.addresses, patient);
    t.equal((await untilDivergenceReported(client)).localOffset, 0);
    t.same(await entriesOf(client), acknowledged);

    await cluster.stop();
    const moved = pathToFileURL(join(root, 'moved')).href;
    flags[flags.indexOf(url)] = moved;
    await cluster.start();
    await untilEvicted(client, parseInt(acknowledged[20] ?? ''));
    await untilClean(cluster);
    t.same(await entriesOf(client), acknowledged);
    await cluster.stop();
    t.match(await loglog(current, 'verify', moved), 'no problems found');
  },
);
