/** `loglog verify` without flags checks everything that `loglog backup` has written without flags. */
import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { fileHeaderBytes } from '../../server/log/segment.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Shell } from './shell.js';

const cluster = await EmbeddedCluster.start(t, 1);
const client = await cluster.client();
await client.logs.create('orders');
await client.log('orders').append('an order');
const backup = join(await temporaryDirectory(t), 'backup');
const named = join(backup, 'logs', 'orders');
await new Shell(cluster.addresses).output(['backup', backup]);

async function verify(...flags: string[]) {
  const { status, stdout, stderr } = await new Shell().run(['verify', backup, ...flags]);
  return { status, stdout: stdout.toString(), stderr };
}

t.test('an intact backup passes without a warning', async (t) => {
  const { status, stdout, stderr } = await verify();
  t.strictSame([status, stderr], [0, '']);
  t.match(stdout, /note: log orders: 1 entries.*\nno problems found\n$/s);
});

t.test('a damaged named log fails, and JSON remains one report', async (t) => {
  const intact = JSON.parse((await verify('--json')).stdout);
  const name = (await readdir(join(named, 'log'))).find((each) => each.endsWith('.segment'));
  const segment = join(named, 'log', name ?? '');
  await writeFile(segment, (await readFile(segment)).fill(7, fileHeaderBytes, fileHeaderBytes + 9));
  const text = await verify();
  t.match(text, { status: 1, stdout: /\nproblem: /, stderr: /DATA_CORRUPT.*orders/ });
  t.notMatch(text.stdout, 'no problems found');
  const { status, stdout } = await verify('--json');
  const report = JSON.parse(stdout);
  t.equal(status, 1);
  t.match(report, { ok: false, problems: [{ file: /^logs\/orders\/.*segment$/ }] });
  t.strictSame(Object.keys(report), Object.keys(intact));
});

t.test('a named log that has lost its manifest fails', async (t) => {
  await rm(join(named, 'backup'));
  t.equal((await verify()).status, 1);
});

t.test('a log that the backup has left out is a warning', async (t) => {
  await rm(named, { recursive: true });
  const { status, stdout, stderr } = await verify('--json');
  t.strictSame([status, JSON.parse(stdout).uncheckedLogs], [0, ['orders']]);
  t.match(stderr, 'were not verified: orders');
});
