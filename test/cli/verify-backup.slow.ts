/** `loglog verify` without flags checks every log of a backup, a data directory and an archive. */
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { verifyDirectory } from '../../index.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { linesOf, Shell } from './shell.js';

const root = await temporaryDirectory(t);
const [backup, archive] = [join(root, 'backup'), join(root, 'archive')];
const url = pathToFileURL(archive).href;
const cluster = await EmbeddedCluster.start(t, 1, { archive: url, archiveIntervalMs: 1000 });
const client = await cluster.client();
const { key } = await client.logs.create('orders');
await client.log('orders').append('an order');
await new Shell(cluster.addresses).output(['backup', backup]);
for (const log of [client, client.log('orders')]) await untilArchived(log);
await client.close();
await cluster.stopNode('n1');
const { directory: data } = cluster.optionsOf('n1');
const named = join(backup, 'logs', 'orders');

async function verify(source: string, ...flags: string[]) {
  const { status, stdout, stderr } = await new Shell().run(['verify', source, '--json', ...flags]);
  const lines = linesOf(stdout).map((line) => JSON.parse(line) as { log?: string; ok: boolean });
  return { status, stderr, logs: lines.map(({ log = 'default', ok }) => `${log} ${ok}`).join() };
}

async function damageOrder(directory: string): Promise<void> {
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name);
    const bytes = await readFile(path);
    const position = bytes.indexOf('an order');
    if (position >= 0) await writeFile(path, bytes.fill(7, position, position + 8));
  }
}

for (const [kind, source, directory] of [
  ['a backup', backup, named],
  ['a data directory', data, join(data, 'logs', key)],
  ['an archive', url, join(archive, 'logs', 'orders')],
] as const) {
  t.test(`a damaged named log fails the check of ${kind}`, async (t) => {
    t.same(await verify(source), { status: 0, stderr: '', logs: 'default true,orders true' });
    if (source !== url) t.match(await verifyDirectory(source), { ok: true });
    await damageOrder(directory);
    if (source !== url) {
      const { ok, problems } = await verifyDirectory(source);
      t.equal(ok, false);
      t.ok(problems[0]?.file.startsWith(relative(source, directory)), 'it names the file');
    }
    const result = await verify(source);
    t.match(result, {
      status: 1,
      stderr: /DATA_CORRUPT.*could not verify log orders.*--log _default/,
      logs: 'default true,orders false',
    });
    t.same(await verify(source, '--all'), result);
    t.same(await verify(source, '--log', '_default'), {
      status: 0,
      stderr: '',
      logs: 'default true',
    });
  });
}

t.test('a named log that has lost its manifest, or is missing, fails', async (t) => {
  const failure = { status: 1, logs: 'default true,orders false' };
  await rm(join(named, 'backup'));
  t.has(await verify(backup), failure);
  await rm(named, { recursive: true });
  t.match(await verify(backup), { ...failure, stderr: 'is in the catalogue, but missing' });
  t.match(await verifyDirectory(backup), { ok: false, problems: [{ reason: 'but missing' }] });
});
