import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { systemClock, systemRandom } from '../../common/system.js';
import type { Client } from '../../index.js';
import { Node, verifyDirectory } from '../../index.js';
import { systemDisk } from '../../server/index.js';
import { restoreBackup } from '../support/one-log.js';
import { collect, textsOf } from '../client/helpers.js';
import { backUp } from '../support/back-up.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Shell } from './shell.js';

const segmentBytesMax = 64 * 1024;

/** Entries that take several segments. */
async function fill(client: Client, from: number): Promise<void> {
  const writer = client.writer({ batchBytes: 4000 });
  for (let i = from; i < from + 200; i += 1) await writer.write(`entry ${i} `.padEnd(2000));
  // `write` only queues, and `close` would give all of the entries 5 s to become durable.
  await writer.flush();
  await writer.close();
}

/** A client of the node that serves the restored log. */
async function serveRestored(t: Test, directory: string): Promise<Client> {
  const node = await Node.start({ id: 'r1', clusterName: 'second', directory });
  const client = node.client();
  t.teardown(async () => {
    await client.close();
    await node.stop();
  });
  return client;
}

function restore(backup: string, directory: string): Promise<number> {
  const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };
  return restoreBackup(environment, backup, directory, { id: 'r1', clusterName: 'second' });
}

t.test('a running cluster is backed up, again, and restored with the same offsets', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { segmentBytesMax });
  const client = await cluster.client();
  const shell = new Shell(cluster.addresses);
  const directory = await temporaryDirectory(t);
  const [backup, data] = [join(directory, 'backup'), join(directory, 'data')];
  await fill(client, 0);
  const first = await shell.json('backup', backup);
  t.equal(first.from, 0);
  await fill(client, 200);
  const { from, end } = await backUp(client, backup);
  t.equal(from, first.end);
  const before = await collect(client.read());

  await cluster.settled();
  const files = await readdir(join(backup, 'log'));
  const sealed = files.filter((name) => name.endsWith('.segment')).slice(0, -1);
  t.ok(sealed.length > 8);
  for (const name of sealed) {
    const original = await readFile(join(cluster.optionsOf('n2').directory, 'log', name));
    t.equal(original.equals(await readFile(join(backup, 'log', name))), true, name);
  }

  const command = ['restore', backup, '--data', data, '--id', 'r1', '--cluster-name', 'second'];
  t.has(await shell.json(...command), { id: 'r1', clusterName: 'second', endOffset: end });
  await t.rejects(restore(backup, data), { code: 'DIRECTORY_NOT_EMPTY' });
  const restored = await serveRestored(t, data);
  t.strictSame(await collect(restored.read()), before);
  await restored.append('after');
  t.same(textsOf(await collect(restored.read())).at(-1), 'after');
  const again = await backUp(restored, backup);
  t.ok(again.end > end, 'a node that serves its own process only is backed up, too');
});

t.test('a changed backup is found, and not restored', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1, { segmentBytesMax });
  const client = await cluster.client();
  const directory = await temporaryDirectory(t);
  const backup = join(directory, 'backup');
  await fill(client, 0);
  await backUp(client, backup);
  const intact = await verifyDirectory(backup);
  t.match(intact, { ok: true, nodeId: null, clusterName: 'test' });
  t.same(intact.notes, []);
  const segment = join(backup, 'log', `${'0'.repeat(16)}.segment`);
  const bytes = await readFile(segment);
  bytes.writeUInt8(bytes.readUInt8(9000) ^ 1, 9000);
  await writeFile(segment, bytes);
  t.equal((await verifyDirectory(backup)).problems.length, 1);
  await t.rejects(restore(backup, join(directory, 'data')), { code: 'DATA_CORRUPT' });
});

t.test('a trimmed log is backed up with its base, and not continued across a gap', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1, { segmentBytesMax });
  const client = await cluster.client();
  const directory = await temporaryDirectory(t);
  const [early, late] = [join(directory, 'early'), join(directory, 'late')];
  await client.append('known', { key: 'once' });
  await backUp(client, early);
  await fill(client, 0);
  const { firstOffset } = await client.trim((await client.end()).end);
  t.ok(firstOffset > 300_000);
  await backUp(client, late);
  t.ok((await verifyDirectory(late)).ok);
  await t.rejects(backUp(client, early), { code: 'OFFSET_TRIMMED', firstOffset });
  const before = await collect(client.read());

  const data = join(directory, 'data');
  await restore(late, data);
  const restored = await serveRestored(t, data);
  t.strictSame(await collect(restored.read()), before);
  const { existing } = await restored.append('known', { key: 'once' });
  t.ok(existing, 'the base knows the key');
});

t.test('a backup is not continued with the log of another cluster', async (t) => {
  const clusters = [await EmbeddedCluster.start(t, 1), await EmbeddedCluster.start(t, 1)];
  const backup = join(await temporaryDirectory(t), 'backup');
  const [one, other] = await Promise.all(clusters.map((cluster) => cluster.client()));
  if (one === undefined || other === undefined) throw new Error('there are two clusters');
  await backUp(one, backup);
  await t.rejects(backUp(other, backup), { code: 'WRONG_CLUSTER' });
  t.same((await backUp(one, backup)).from, (await one.end()).end);
});
