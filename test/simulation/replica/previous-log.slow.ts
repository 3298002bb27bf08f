/** A node keeps its log until the one that replaces it can rebuild every state machine. */
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import type { Client, Command } from '../../../index.js';
import { Machine } from '../../../index.js';
import { recoverNode } from '../../support/one-log.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import {
  offlineEnvironment,
  recover as recoverAll,
  startAlone,
} from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { clusterName, directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { atEveryCrash } from '../../server/disk/crash-points.js';
import { backUp } from '../../support/back-up.js';
import { add } from '../../machine/machine-fixture.js';
import { trimPastCursors } from '../../support/trim-past-cursors.js';

/** It keeps a large command, so that a snapshot spans segments. */
const options = {
  name: 'counter',
  apply(given: Command): number {
    if (given.command.length > 100) given.store.set('padding', given.command);
    return add(given);
  },
};

/** The directory of the reserved log. */
const replicaOn = (disk: MemoryDisk): string =>
  dirname(disk.files().find(({ path }) => path.endsWith('/label'))?.path ?? '');

const has = (disk: MemoryDisk, name: string) =>
  disk.files().some(({ path }) => path.startsWith(`${replicaOn(disk)}/${name}`));

const verify = (disk: MemoryDisk) => verifyDirectory(disk, replicaOn(disk));

async function firstOffsets(client: Client): Promise<number[]> {
  const { nodes } = await client.log('_machines').status();
  return nodes.flatMap((node) => (node.reachable ? node.firstOffset : []));
}

function copyOf(disk: MemoryDisk): MemoryDisk {
  const copy = new MemoryDisk();
  copy.restore(disk.snapshot());
  return copy;
}

/** n3 has the sum 48, and is down. The others have reclaimed past its end. */
async function leftBehind() {
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
  const cluster = await SimulatedCluster.start({ diskDelayMs: () => 1, node: { logger } });
  const { clock } = cluster;
  const n3 = cluster.node('n3');
  const machine = await clock.run(Machine.open(cluster.client(), options));
  await clock.run(machine.submit('48'));
  await clock.pass(1000);
  n3.crash();
  for (let i = 0; i < 4; i += 1) await clock.run(machine.submit('0'.padEnd(40_000)));
  await clock.run(machine.submit('1').then(() => machine.snapshot()));
  await clock.run(machine.close());
  await clock.pass(2000);
  const client = cluster.client();
  assert.ok((await clock.run(firstOffsets(client))).every((offset) => offset > 0));
  /** Starts n3, and returns images of its disk from the start of the installation until it has caught up. */
  const images = async (): Promise<MemoryDisk[]> => {
    const found: MemoryDisk[] = [];
    await clock.run(n3.start());
    for (let operations = 0, ms = 0; ms < 3000; ms += 1) {
      await clock.pass(1);
      if (operations === n3.disk.operations || !has(n3.disk, 'previous')) continue;
      operations = n3.disk.operations;
      found.push(copyOf(n3.disk));
    }
    return found;
  };
  const recover = (disk: MemoryDisk, acceptPartial = false) =>
    recoverNode(offlineEnvironment(cluster, disk), replicaOn(disk), 'n3', clusterName, {
      acceptPartial,
    });
  return { cluster, clock, client, n3, images, recover, warnings };
}

async function lastPartial(images: readonly MemoryDisk[]): Promise<MemoryDisk> {
  const reports = await Promise.all(images.map((disk) => verify(disk)));
  return images[reports.findLastIndex(({ notes }) => /previous/.test(notes.join()))] as MemoryDisk;
}

t.test('a node that is lost at any step of catching up has a complete log', async (t) => {
  const { cluster, clock, n3, images, recover } = await leftBehind();
  const found = await images();
  t.notOk(has(n3.disk, 'previous'), 'the previous log is removed in the end');
  const sums = [];
  for (const image of found) {
    await cluster.close();
    const report = await verify(image);
    const { endOffset } = await clock.run(recover(copyOf(image)));
    t.same(
      [report.problems, report.endOffset],
      [[], endOffset],
      'verify describes what recover uses',
    );
    n3.disk = image;
    await recoverAll(cluster, n3);
    await startAlone(cluster, n3);
    const machine = await clock.run(Machine.open(cluster.client(), options));
    sums.push(machine.store.get('sum'));
    await clock.run(machine.close());
  }
  t.same([...new Set(sums)], [48, 49]);
});

t.test('returning to the previous log can be interrupted anywhere', async (t) => {
  const { clock, images, recover } = await leftBehind();
  const partial = await lastPartial(await images());
  const { endOffset } = await verify(partial);
  const points = await clock.run(
    clock.hold(
      atEveryCrash(
        async () => partial.crash(),
        async (disk) => void (await recover(disk)),
        async (disk) => {
          const recovered = await recover(disk);
          const isOld = recovered.endOffset >= endOffset && recovered.endOffset < endOffset + 500;
          if (!isOld || recovered.missingMachines.length > 0) t.fail(JSON.stringify(recovered));
          if (!has(disk, 'abandoned/log/')) t.fail('the partial log was deleted');
        },
      ),
    ),
  );
  t.ok(points > 30, `${points} crashes`);
});

t.test(
  'a partial log without a previous one is reported, and recovered only on request',
  async (t) => {
    const { clock, images, recover } = await leftBehind();
    const disk = await lastPartial(await images());
    await disk.removeTree(`${replicaOn(disk)}/previous`);
    const missing = { missingMachines: ['counter'], isPartial: true };
    const report = await verify(disk);
    t.match(report, { ok: false, ...missing, problems: [{ reason: /counter cannot be rebuilt/ }] });
    await t.rejects(clock.run(recover(disk)), {
      code: 'OFFSET_TRIMMED',
      message: /--accept-partial/,
    });
    t.equal((await verify(disk)).lineage, report.lineage, 'nothing has changed');
    t.match(await clock.run(recover(disk, true)), missing);
  },
);

t.test('a disk that cannot hold both logs gives the previous one up, and says so', async (t) => {
  const { cluster, clock, n3, warnings } = await leftBehind();
  await clock.run(n3.start());
  await cluster.until(
    'the installation',
    () => has(n3.disk, 'previous/log/') && has(n3.disk, 'log/'),
  );
  n3.disk.full = true;
  await clock.pass(5000);
  t.ok(has(n3.disk, 'previous/log/'));
  await clock.pass(10_000);
  t.equal(warnings.filter((message) => message.includes('cannot hold two logs')).length, 1);
  n3.disk.full = false;
  await clock.pass(5000);
  t.notOk(has(n3.disk, 'previous'));
});

t.test('a file that cannot be read does not keep a node from catching up', async (t) => {
  const { client, clock, n3 } = await leftBehind();
  await clock.run(n3.start());
  await clock.pass(100);
  t.notOk(has(n3.disk, 'previous'));
  n3.disk.failNextRead(`${replicaOn(n3.disk)}/truncation`);
  await clock.pass(3000);
  t.equal(n3.failure, null);
  t.same(
    (await clock.run(firstOffsets(client))).map((offset) => offset > 0),
    [true, true, true],
  );
});

t.test('a backup and a node whose snapshot was trimmed are reported', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1 });
  const { clock } = cluster;
  const client = cluster.client();
  const machine = await clock.run(Machine.open(client, { ...options, snapshotBytes: Infinity }));
  for (let i = 0; i < 5; i += 1) await clock.run(machine.submit('1'.padEnd(40_000)));
  await clock.run(machine.close().then(() => trimPastCursors(client.log('_machines'))));
  await clock.pass(1000);
  const missing = { missingMachines: ['counter'], isPartial: false };
  const backup = new MemoryDisk();
  await t.rejects(clock.run(backUp(client, '/backup', 10_000, backup)), {
    code: 'OFFSET_TRIMMED',
    message: /incomplete: .* its latest snapshot was trimmed/,
  });
  t.match(await verifyDirectory(backup, '/backup/logs/_machines'), { ok: false, ...missing });
  await cluster.close();
  const { disk } = cluster.node('n1');
  t.match(await clock.run(verify(disk)), { ok: false, ...missing });
  const recovering = recoverNode(
    offlineEnvironment(cluster, disk),
    replicaOn(disk),
    'n1',
    clusterName,
  );
  t.match(await clock.run(recovering), missing, 'its store may still have the state');
});

for (const size of [1, 3]) {
  t.test(
    `a killed node notices that its newest segment is gone, in a cluster of ${size}`,
    async (t) => {
      const cluster = await SimulatedCluster.start({ size });
      const { clock } = cluster;
      const [client, node] = [cluster.client(), cluster.node('n1')];
      for (let i = 0; i < 5; i += 1) await clock.run(client.append(Buffer.alloc(40_000)));
      await cluster.settled();
      await clock.run(cluster.close());
      const newest = node.disk.files().findLast(({ path }) => path.endsWith('.segment'));
      await node.disk.remove(newest?.path ?? '');
      t.match((await verifyDirectory(node.disk, directory)).problems, [
        { reason: /had batches in log/ },
      ]);
      const files = node.disk.files();
      const starting = clock.run(Promise.all(cluster.nodes.map((each) => each.start())));
      if (size === 1) {
        await t.rejects(starting, { code: 'DATA_CORRUPT', message: /had batches in log/ });
        return void t.same(node.disk.files(), files);
      }
      await starting;
      t.not((await cluster.settled())[0]?.incarnation, 1, 'it does not vote with what it has left');
    },
  );
}
