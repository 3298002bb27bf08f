/**
 * Data from before 0.4.0 is reclaimed only on request. Opening it, raising its version or restoring it is no such request.
 *
 * Commit b4aebd04 wrote `0.3.0-history`. `data` is the directory of a stopped node with 256 KiB segments, and `stores` belongs
 * to an application. The streams below `rooms/` have two shards. Each stream in `expected.json` has the text "kept in PATH", and
 * deleted streams have left megabytes of garbage in the default log and in both shards. The machine `count` in the log `stock`
 * has counted 8 commands of 100 KB, and its snapshot supersedes a segment.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { spaceIn } from '../../client/checks/log-checks.js';
import type { Client, Command } from '../../index.js';
import { connect, Machine, Node, open, Streams } from '../../index.js';
import { peerVersions } from '../../server/raft/types.js';
import { Shell } from '../cli/shell.js';
import { textOf } from '../streams/simulated-streams.js';
import { until, untilCommand } from '../support/embedded-cluster.js';
import { threadAtFullSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { allLogs } from './archived-shop.js';
import { current, loglog } from './releases.js';
import { patient } from './shop.js';
import { expectedIn, serveData, unpack } from './stored-release.js';

/** A leader looks for reclaimable segments every second. */
const reclaimerRoundsMs = 3000;

/** The first offset of each log of a single node. */
async function firstOffsets(client: Client): Promise<number[]> {
  const statuses = await Promise.all((await allLogs(client)).map((log) => log.status()));
  return statuses.map(({ nodes: [node] }) => (node?.reachable ? node.firstOffset : NaN));
}

async function untilReclaimed(client: Client): Promise<void> {
  const isReclaimed = async () => (await firstOffsets(client)).every((offset) => offset > 0);
  await untilCommand('every log to shrink', isReclaimed, patient.timeoutMs);
}

t.test('a default open() of 0.3.0 data warns, and reclaims only on request', async (t) => {
  const warnings: string[] = [];
  const logger = {
    ...quiet,
    warn(_: object, message: string) {
      if (!message.startsWith('an upgrade is pending')) warnings.push(message);
    },
  };
  const directory = join(await unpack(t, '0.3.0'), 'embedded');
  const options = {
    ...threadAtFullSize,
    directory,
    logger,
    segmentBytesMax: 256 * 1024,
    handleSignals: false,
  };
  for (const keepHistory of [false, true]) {
    await using log = await open({ ...options, ...(keepHistory && { keepHistory }) });
    for (let round = 0; round < 4; round++) {
      await log.streams.create('scratch');
      await log.streams.append('scratch', Buffer.alloc(2 ** 20));
      await log.streams.delete('scratch');
    }
    await until('the warning', () => warnings.length > 0);
    await sleep(reclaimerRoundsMs);
    t.same(warnings, ['disk space is not being reclaimed'], 'once, and not with keepHistory');
    t.same(await firstOffsets(log.client), [0, 0]);
  }
  await using log = await open(options);
  await log.client.reclaim();
  await untilReclaimed(log.client);
  t.equal(await textOf(log.streams.read('orders/good')), 'first of orders/good, second');
});

/** Opens the streams and the machine of `0.3.0-history` on `stores`, and checks their contents. */
async function openChecked(
  t: Test,
  client: Client,
  stores: string,
  paths: readonly string[],
): Promise<AsyncDisposable> {
  const streams = await Streams.open(client, { directory: join(stores, 'streams') });
  const machine = await Machine.open(client.log('stock'), {
    name: 'count',
    directory: join(stores, 'count'),
    snapshotBytes: 65_536,
    apply: ({ store }: Command) => store.set('count', (store.get<number>('count') ?? 0) + 1),
  });
  await machine.barrier();
  t.equal(machine.store.get('count'), 8);
  for (const path of paths) t.equal(await textOf(streams.read(path)), `kept in ${path}`);
  return {
    async [Symbol.asyncDispose]() {
      await streams.close();
      await machine.close();
    },
  };
}

async function checkNothingDeleted(
  t: Test,
  shell: Shell,
  client: Client,
  cause: string,
): Promise<void> {
  await untilCommand('a clean status with the note', async () => {
    const { status, stdout } = await shell.run(['status']);
    return status === 0 && stdout.includes('note: reclaiming is off');
  });
  await sleep(reclaimerRoundsMs);
  // The reserved log begins at the oldest snapshot, and the default log keeps what precedes that.
  const [inDefault, inReserved = NaN, ...inNamed] = await firstOffsets(client);
  t.same([inDefault, ...inNamed], [0, 0, 0, 0], `${cause} deletes nothing`);
  t.ok(inReserved <= ((await client.cursor('machine/streams').position()) ?? 0));
  t.same((await shell.json('status')).problems, []);
}

async function checkRestoreKeepsHistory(t: Test, shell: Shell): Promise<void> {
  const root = await temporaryDirectory(t);
  const [backup, directory] = [join(root, 'backup'), join(root, 'restored')];
  await shell.output(['backup', backup]);
  await loglog(current, 'restore', backup, '--data', directory, '--id=n1', '--cluster-name=copy');
  await using node = await Node.start({ id: 'n1', clusterName: 'copy', directory, logger: quiet });
  await using copy = node.client();
  await copy.log('_machines').end(patient);
  t.equal(
    spaceIn(await copy.log('_machines').status())?.reclaims,
    false,
    'a restore does not turn reclaiming on',
  );
}

t.test('a node of 0.3.0 with shards and a named log reclaims only on request', async (t) => {
  const root = await unpack(t, '0.3.0-history');
  const paths = await expectedIn<string[]>(root);
  const cluster = await serveData(t, root, [
    '--streams',
    '127.0.0.1:0',
    '--segment-bytes',
    '256KiB',
  ]);
  const shell = new Shell(cluster.addresses);
  await using client = await connect(cluster.addresses, patient);
  const [cursor] = await client.log('stock').cursors();
  t.ok((cursor?.offset ?? 0) > 300_000, 'a snapshot supersedes a segment');
  {
    await using _application = await openChecked(t, client, join(root, 'stores'), paths);
    await shell.output(['upgrade', '--yes']);
    t.match((await client.status()).nodes, [{ clusterVersion: peerVersions.max }]);
    await checkNothingDeleted(t, shell, client, 'raising the version');
  }
  await cluster.stop();
  await cluster.start();
  {
    await using _application = await openChecked(t, client, join(root, 'stores'), paths);
    await checkNothingDeleted(t, shell, client, 'a restart at the raised version');
    await checkRestoreKeepsHistory(t, shell);
    t.same(await shell.lines('reclaim'), ['reclaiming is on']);
    await untilReclaimed(client);
  }
  await using _rebuilt = await openChecked(t, client, join(root, 'empty'), paths);
});
