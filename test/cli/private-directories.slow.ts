/** Other users cannot enter a new top directory, and Git ignores it. */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { Machine, open } from '../../index.js';
import { add } from '../machine/machine-fixture.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { freeBasePort } from '../support/ports.js';
import { owned } from '../support/processes.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Printed, resultOf } from './shell.js';

const root = await temporaryDirectory(t);
const at = (path: string): string => join(root, path);
const modeOf = async (path: string) => (await stat(at(path))).mode & 0o777;
const start = (line: string) =>
  spawn(process.execPath, [loglogProgram, ...line.split(' ')], { cwd: root });
const git = (...args: string[]): string =>
  execFileSync('git', args, { cwd: root, encoding: 'utf8' });
process.umask(0o022);
git('init', '--quiet');

async function loglog(line: string): Promise<void> {
  const { status, stderr } = await resultOf(start(line));
  if (status !== 0) throw new Error(stderr);
}

async function checkPrivate(t: Test, ...paths: string[]): Promise<void> {
  for (const path of paths) {
    t.equal(await modeOf(path), 0o700, path);
    t.equal(git('status', '--porcelain', '--', path), '', path);
  }
}

/** Fills a data directory, an archive and the store of a machine. */
async function runApplication(directory: string, archive: string, store: string): Promise<void> {
  await using application = await open({
    directory: at(directory),
    archive: pathToFileURL(at(archive)).href,
    archiveIntervalMs: 1000,
    handleSignals: false,
  });
  const { client, keys } = application;
  await keys.set('session', 'secret');
  await client.logs.create('orders');
  await client.log('orders').append('tea');
  await using machine = await Machine.open(client, {
    name: 'sum',
    directory: at(store),
    apply: add,
  });
  await machine.submit('1');
  for (const log of [client, client.log('orders'), client.log('_machines')])
    await untilArchived(log);
}

t.test('the directories of an application, and all their copies', async (t) => {
  await runApplication('app/data', 'app/logs/archive', 'app/sum');
  await checkPrivate(t, 'app/data', 'app/logs/archive', 'app/sum');
  t.equal(await modeOf('app'), 0o755, 'a parent gets the default mode');
  const node = '--id n1 --cluster-name loglog';
  await loglog('backup backup --data app/data');
  await loglog('backup one-log --log orders --data app/data');
  await loglog(`restore ${pathToFileURL(at('app/logs/archive')).href} --data restored`);
  await loglog('restore backup --log _default --data default-log');
  await loglog(`restore one-log --log orders --data named-log ${node}`);
  await loglog(`salvage app/data/streams app/data/jobs app/sum --data salvaged ${node}`);
  await checkPrivate(t, 'backup', 'one-log', 'restored', 'default-log', 'named-log', 'salvaged');
  await t.resolves(loglog('backup one-log --data app/data'), 'the file counts as no content');
  await t.resolves(loglog('verify one-log'));
});

t.test('existing directories keep their group, and what is inside them stays shared', async (t) => {
  for (const name of ['shared', 'shared-archive']) await mkdir(at(name), { mode: 0o755 });
  await runApplication('shared', 'shared-archive', 'shared/sum');
  for (const path of ['shared', 'shared-archive']) {
    t.equal(await modeOf(path), 0o750);
    t.equal(git('status', '--porcelain', '--', path), '', path);
  }
  for (const path of ['shared/jobs', 'shared/sum', 'shared/logs'])
    t.equal(await modeOf(path), 0o755, path);
  t.equal(await modeOf('shared-archive/logs/orders'), 0o750);
});

t.test('destinations that were created beforehand', async (t) => {
  const paths = ['made-backup', 'made-restored', 'made-certs'];
  for (const path of paths) {
    await mkdir(at(path));
    await writeFile(at(`${path}/.gitkeep`), '');
  }
  await loglog('backup made-backup --data shared');
  await loglog('verify made-backup');
  await loglog('restore made-backup --data made-restored');
  await loglog('certs ca test --directory made-certs');
  for (const path of paths) {
    t.equal(await modeOf(path), 0o750, path);
    t.equal(git('status', '--porcelain', '--', path), '', path);
  }
});

t.test('the directories of dev, and of the serve that it runs', async (t) => {
  const dev = owned(t, start(`dev --nodes 1 --port ${await freeBasePort(1)} --timeout 2m`));
  await new Printed(dev).match(/^the console is at/);
  await checkPrivate(t, 'loglog-dev', 'loglog-dev/n1');
  t.ok(existsSync(at('loglog-dev/n1/identity')));
  dev.kill('SIGINT');
  await resultOf(dev);
});
