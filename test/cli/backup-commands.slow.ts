/** Status 0 of `backup` and `restore` means a complete copy that is as private as its source, with any spelling of the flags. */
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { chmod, cp, mkdir, readdir, rename, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { systemClock } from '../../common/system.js';
import type { LogLog } from '../../index.js';
import { Node, open } from '../../index.js';
import { buildBatch } from '../../proto/batch.js';
import { loadIdentity, storedReplicas, systemDisk } from '../../server/index.js';
import { cursorBody } from '../../server/log/cursors.js';
import {
  commitReplacement,
  saveRetirement,
  keptIn,
  stagingIn,
} from '../../server/offline/backup-replacement.js';
import { OfflineLog } from '../../server/offline/offline-log.js';
import { ownProposal } from '../../server/replica/proposal.js';
import { collect, textsOf } from '../client/helpers.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { appendRecord, machineLog } from '../support/machine-log.js';
import { loglogProgram } from '../support/program.js';
import { threadAtFullSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { resultOf } from './shell.js';

const root = await temporaryDirectory(t);
const at = (path: string): string => join(root, path);
const modeOf = async (path: string) => (await stat(at(path))).mode & 0o777;
const copy = (from: string, to: string) => cp(at(from), at(to), { recursive: true });
const names = '--id n1 --cluster-name loglog';
process.umask(0o022);
await chmod(root, 0o755);

async function loglog(line: string): Promise<{ readonly stdout: string; readonly stderr: string }> {
  const child = spawn(process.execPath, [loglogProgram, ...line.split(' ')], { cwd: root });
  const { status, stdout, stderr } = await resultOf(child);
  if (line.startsWith('verify ')) assert.equal(status, 0, `${stdout.toString()}${stderr}`);
  if (status !== 0) throw new Error(stderr);
  return { stdout: stdout.toString(), stderr };
}

async function inApplication<T>(
  name: string,
  work: (application: LogLog) => Promise<T>,
): Promise<T> {
  await using application = await open({
    directory: at(name),
    handleSignals: false,
    ...threadAtFullSize,
  });
  return await work(application);
}

const order = (name: string, item: string) =>
  inApplication(name, ({ client }) => client.log('orders').append(item));
const ordersIn = (name: string) =>
  inApplication(name, async ({ client }) => textsOf(await collect(client.log('orders').read())));

await inApplication('shop', async ({ client, streams }) => {
  await streams.create('chat', { contentType: 'text/plain' });
  await client.logs.create('orders');
  await client.log('orders').append('tea');
});
await loglog('backup first --data shop');

t.test(
  'a cluster is backed up whole and privately, and a lost segment fails the next run',
  async (t) => {
    const cluster = await EmbeddedCluster.start(t, 1, { segmentBytesMax: 64 * 1024 });
    const client = await cluster.client();
    await client.logs.create('orders');
    await client.log('orders').append('jam');
    for (let i = 0; i < 4; i += 1) await client.append('x'.repeat(50_000));
    const target = `--cluster ${cluster.addresses.join()} --timeout 2m`;
    const { stdout, stderr } = await loglog(`backup remote --json ${target}`);
    t.match(stdout, /^\{"from":0,"end":\d+\}\n\{"log":"orders","from":0,"end":\d+\}\n$/);
    t.equal(stderr, '');
    t.equal(await modeOf('remote'), 0o700);
    await loglog('restore remote --data from-remote');
    t.same(await ordersIn('from-remote'), ['jam']);

    const segments = (await readdir(at('remote/log'))).filter((name) => name.endsWith('.segment'));
    await rm(at(`remote/log/${segments[1]}`));
    await t.rejects(
      loglog(`backup remote ${target}`),
      /DATA_CORRUPT .* move the whole backup aside/,
    );
    await client.logs.create('other');
    await t.rejects(loglog(`backup first --log other ${target}`), /WRONG_CLUSTER/);
    t.same(await readdir(at('first/logs')), ['_machines', 'orders']);
  },
);

t.test('spelling out the defaults restores every log', async (t) => {
  const { stdout, stderr } = await loglog(`restore first --data spelled ${names} --json`);
  const fields = 'endOffset,lastTimeMs,directory,id,clusterName,time,logs,streams,keys,jobs';
  t.equal(Object.keys(JSON.parse(stdout) as object).join(), fields);
  const withAll = await loglog(`restore first --all --data spelled-all ${names} --json`);
  t.same(JSON.parse(withAll.stdout), { ...JSON.parse(stdout), directory: 'spelled-all' });
  t.same(await ordersIn('spelled-all'), ['tea']);
  const adopted = await loglog('logs adopt --all --replace --data spelled-all');
  t.equal(adopted.stdout, 'every log is registered\n');
  await t.rejects(loglog('logs adopt orders --replace --data spelled-all'), /omit this command/);
  t.equal(stderr, '');
  t.same(await ordersIn('spelled'), ['tea']);

  await order('spelled', 'undone');
  await loglog(`restore first --log orders --data spelled ${names}`);
  await loglog('logs adopt orders --replace --data spelled');
  t.same(await ordersIn('spelled'), ['tea'], 'the logs can still be restored one by one');
});

t.test('a restore takes the id of a node whose cluster never changed its members', async (t) => {
  await using _application = await open({
    id: 'app1',
    directory: at('app1'),
    handleSignals: false,
    ...threadAtFullSize,
  });
  await loglog('backup of-app1 --data app1');
  t.match((await loglog('restore of-app1 --data app1-copy')).stdout, 'as node app1 of');
});

t.test('a restore that lacks a log fails, and its advice works', async (t) => {
  await copy('first', 'partial');
  await rm(at('partial/logs/orders'), { recursive: true });
  const line = `restore partial --data lacking ${names}`;
  await t.rejects(loglog(line), /could not restore log orders; .* repeat it with --accept-partial/);
  await t.rejects(ordersIn('lacking'), /restore .* is unfinished/);
  await t.rejects(loglog(`${line} --all`), /could not restore log orders/);
  t.match((await loglog(`${line} --accept-partial`)).stderr, 'skipping log orders');
  await t.rejects(ordersIn('lacking'), { code: 'UNAVAILABLE' });
  await t.rejects(loglog(line), /has the data of a node/);
});

t.test(
  'logs that an earlier release has backed up separately are restored one by one',
  async (t) => {
    await copy('first', 'earlier');
    await rm(at('earlier/sites'));
    t.equal((await loglog(`restore earlier --data whole ${names}`)).stderr, '');
    await rm(at('earlier/logs/orders'), { recursive: true });
    await t.rejects(loglog(`restore earlier --data stepwise ${names}`), /--accept-partial/);
    await loglog(`restore earlier --data stepwise ${names} --accept-partial`);
    await loglog(`restore first --log orders --data stepwise ${names}`);
    await inApplication('stepwise', () => loglog('logs adopt orders --replace --data stepwise'));
    t.same(await ordersIn('stepwise'), ['tea']);
  },
);

t.test('a copy in before-OFFSET takes its other logs from the enclosing backup', async (t) => {
  await inApplication('growing', async ({ client, streams }) => {
    await client.logs.create('orders');
    await streams.shard('chats/', { logs: 1 });
    await streams.create('chats/1');
    await streams.create('deleted');
    await loglog('backup outer --data growing');
    await streams.delete('deleted');
    await client.log('orders').append('jam');
    await client.logs.create('later');
    await loglog('backup newer --data growing');
  });
  // Replace the default log as a run does after reclaiming.
  await rm(at('newer/logs'), { recursive: true });
  await rename(at('newer'), stagingIn(at('outer')));
  await saveRetirement(systemDisk, at('outer'), 'keep');
  await commitReplacement(systemDisk, at('outer'));
  await loglog('backup outer --data growing');

  const kept = keptIn('outer', 0);
  const verified = (await loglog(`verify ${kept} --all`)).stdout;
  t.match(verified, '(log orders)');
  t.notMatch(verified, 'later', 'a log that was created after the copy does not belong to it');
  t.notMatch((await loglog(`verify ${kept}`)).stdout, 'later');
  t.match((await loglog(`verify ${kept}/. --all`)).stdout, '(log orders)');
  const { stdout, stderr } = await loglog(`restore ${kept} --data from-kept --json`);
  t.match(stderr, 'restored from outer, as of its last run');
  const { logs, streams } = JSON.parse(stdout) as Record<string, unknown>;
  t.same({ logs, streams }, { logs: 2, streams: 1 });
  t.same(await ordersIn('from-kept'), ['jam']);
});

/** Releases before 0.13.0 let a manual trim pass the cursor of a state machine. */
async function addTrimmedCursor(directory: string, name: string): Promise<void> {
  const identity = (await loadIdentity(systemDisk, directory)) ?? assert.fail();
  const log = await OfflineLog.open({ disk: systemDisk, clock: systemClock }, directory, identity);
  await log.start();
  const { endOffset: offset, endChain, lastTerm: term, lastTimeMs: timeMs } = log.store.tip;
  const body = cursorBody(name, 1);
  await log.append([
    buildBatch({ ...ownProposal('cursor', body), offset, term, timeMs }, body, endChain),
  ]);
  await log.close();
}

t.test('the logs are restored although a trim has deleted the streams', async (t) => {
  const directory = at('trimmed');
  {
    await using application = await open({
      directory,
      segmentBytesMax: 1 << 20,
      handleSignals: false,
      ...threadAtFullSize,
    });
    await application.streams.create('chat');
    await application.client.logs.create('orders');
    await application.client.log('orders').append('tea');
  }
  const options = { id: 'n1', clusterName: 'loglog', listen: '127.0.0.1:0', ...threadAtFullSize };
  {
    await using node = await Node.start({ ...options, directory });
    await using client = node.client();
    for (let i = 0; i < 10; i += 1) await appendRecord(client, 'x'.repeat(250_000));
    await client.cursor('machine/streams').remove();
    await machineLog(client).trim((await machineLog(client).end()).end);
  }
  const [machines = assert.fail()] = await storedReplicas(systemDisk, directory);
  await addTrimmedCursor(machines.location, 'machine/streams');
  {
    await using node = await Node.start({ ...options, directory });
    await t.rejects(loglog(`backup of-trimmed --cluster ${node.address}`), /OFFSET_TRIMMED/);
  }
  const line = `restore of-trimmed --data rest ${names}`;
  await t.rejects(loglog(line), /OFFSET_TRIMMED .* with --accept-partial/);
  await t.resolves(loglog(`${line} --accept-partial`));
  const { stderr } = await loglog('restore of-trimmed --data at-once --accept-partial');
  t.match(stderr, 'state machine streams cannot be rebuilt');
  await using node = await Node.start({ ...options, directory: at('rest') });
  await using client = node.client();
  t.same(textsOf(await collect(client.log('orders').read())), ['tea']);
});

t.test('no restore or recovery undoes an upgrade', async (t) => {
  await loglog(`restore first --all --data all ${names}`);
  await mkdir(at('only-default/logs'), { recursive: true });
  const line = `restore first --data only-default ${names}`;
  await t.rejects(loglog(line), /contains logs\/; .* add --log _default/);
  t.same(await readdir(at('only-default')), ['logs'], 'a directory is not an option');
  await loglog(`${line} --log _default`);
  t.same(await readdir(at('only-default/logs')), []);
  await loglog(`${line} --log _machines`);
  await copy('shop', 'recovered');
  await loglog('recover --data recovered --id n1 --accept-loss-of loglog');
  for (const name of ['all', 'only-default', 'recovered'])
    await t.resolves(
      inApplication(name, ({ keys }) => keys.set('a', 1)),
      name,
    );
});

t.test('volume snapshots and the application share one backup', async (t) => {
  for (const night of ['monday', 'tuesday']) {
    await copy('shop', night);
    await loglog(`backup nightly --data ${night}`);
    await order('shop', night);
  }
  await inApplication('shop', () => loglog('backup nightly --data shop'));
  t.match((await loglog('backup nightly --data monday')).stdout, '; 0 B copied');
  t.equal((await loglog('restore nightly --data staging')).stderr, '');
  t.same(await ordersIn('staging'), ['tea', 'monday', 'tuesday']);
});

t.test('a staging copy is refused, and a restore in place continues the backup', async (t) => {
  await order('staging', 'test');
  for (const flags of ['', ' --log orders'])
    await t.rejects(
      loglog(`backup nightly --data staging${flags}`),
      /WRONG_CLUSTER .* another copy/,
    );
  t.equal((await loglog('backup nightly --data shop')).stderr, '');
  await rename(at('shop'), at('shop.old'));
  await loglog('restore nightly --data shop');
  t.equal((await loglog('backup nightly --data shop')).stderr, '');
  await t.rejects(loglog('backup nightly --data shop.old'), /WRONG_CLUSTER/);
});

t.test('the original takes back a backup that does not record its location', async (t) => {
  await rm(at('nightly/sites'));
  t.match((await loglog('backup nightly --data staging')).stderr, 'moved to nightly/previous-');
  t.match((await loglog('restore nightly --data warned')).stderr, /restoring that of .*staging on/);
  await loglog('backup nightly --data shop');
  await t.rejects(loglog('backup nightly --data staging'), /does not continue the backup/);
});

t.test('a new copy is no more readable than its source', async (t) => {
  await copy('shop', 'files');
  execFileSync('find', [at('files'), '-type', 'f', '-exec', 'chmod', '600', '{}', '+']);
  await loglog('backup of-files --data files');
  await mkdir(at('home'), { mode: 0o700 });
  await copy('shop', 'home/data');
  await loglog('backup of-home --data home/data --log orders');
  await mkdir(at('existing'));
  await loglog(`restore of-files --all --data existing ${names}`);
  for (const path of ['of-files', 'of-home', 'existing/log', 'existing/logs'])
    t.equal(await modeOf(path), 0o700, path);
});

t.test(
  "root restores for the application's user",
  { skip: process.geteuid?.() !== 0 },
  async (t) => {
    await mkdir(at('service'));
    await copy('first', 'theirs');
    await rm(at('theirs/sites'));
    execFileSync('chown', ['-R', '1234:1234', at('service'), at('theirs')]);
    await loglog('restore first --data service');
    await loglog(`restore theirs --all --data created ${names}`);
    await loglog('recover --all --data service --id n1 --accept-loss-of loglog');
    t.equal(
      execFileSync('find', [at('service'), at('created'), '!', '-uid', '1234']).toString(),
      '',
    );
  },
);

t.test('a wrong path is not reported as damage, and creates nothing', async (t) => {
  await writeFile(at('backup.tar'), '');
  for (const [line, reason] of [
    ['backup.tar --data wrong', 'backup.tar is a file'],
    ['shop --data wrong', 'shop is the data directory of a node'],
    ['first/log --data wrong', `first/log has no backup; there is one in ${at('first')}`],
    ['first --data backup.tar/data', `${at('backup.tar')} is a file`],
  ])
    await t.rejects(loglog(`restore ${line}`), { message: `CONFIG_INVALID ${reason}` });
  await t.rejects(stat(at('wrong')), { code: 'ENOENT' });
});

t.test('the operator and the reader learn that a saved stream offset is lost', async (t) => {
  await inApplication('chats', ({ streams }) =>
    streams.create('chat', { contentType: 'text/plain' }),
  );
  await loglog('backup of-chats --data chats');
  const { nextOffset: from } = await inApplication('chats', ({ streams }) =>
    streams.append('chat', 'lost'),
  );
  t.equal((await loglog('restore of-chats --data rewound')).stderr, '');
  await t.rejects(
    inApplication('rewound', ({ streams }) => streams.read('chat', { from }).next()),
    { code: 'HISTORY_CHANGED', message: /restored, recovered or reverted.*reading again from -1/ },
  );
  t.equal((await loglog('recover --data chats --id n1 --accept-loss-of loglog')).stderr, '');
});
