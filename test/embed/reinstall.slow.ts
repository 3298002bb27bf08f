/** A deployment changes the files of the package while its processes run. */
import { fork, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, statSync } from 'node:fs';
import {
  chmod,
  cp,
  mkdir,
  readdir,
  readFile,
  rename,
  rm,
  symlink,
  writeFile,
} from 'node:fs/promises';
import module from 'node:module';
import { dirname, join, relative } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { packageVersion } from '../../proto/generated.js';
import { owned } from '../support/processes.js';
import { sized } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { until } from '../support/host-process.js';
import { repositoryRoot } from '../project/repository.js';

/** On a message, it uses each feature for the first time. */
const program = `
  import { open } from '@loglog/loglog';
  const { streams, keys, locks, client } = await open({ directory: 'data', authorize: () => true, ...JSON.parse(process.argv[2]) });
  process.on('message', async () => {
    const { status } = await streams.fetch(new Request('http://localhost/v1/stream/s', { method: 'PUT' }));
    await keys.set('key', 1);
    await client.logs.create('named');
    await client.log('named').append('entry');
    process.send(await locks.request('lock', () => status));
  });
  process.send('open');`;

async function install(t: Test) {
  const cwd = await temporaryDirectory(t);
  const [built, dist] = [join(repositoryRoot, 'dist'), join(cwd, 'dist')];
  const filter = (path: string) => !/^(test|bench)$|\.(map|ts|cache)$/.test(relative(built, path));
  cpSync(built, dist, { recursive: true, filter });
  await cp(join(repositoryRoot, 'package.json'), join(cwd, 'package.json'));
  await symlink(join(repositoryRoot, 'node_modules'), join(cwd, 'node_modules'), 'junction');
  await writeFile(join(cwd, 'app.js'), program);
  const start = async (options = {}) => {
    const settings = { cwd, execArgv: [], env: {}, silent: true };
    const child = owned(t, fork('app.js', [JSON.stringify(options)], settings));
    let errors = '';
    child.stderr?.on('data', (data) => (errors += data));
    const closed = once(child, 'close').then(() => [errors]);
    const answer = async () => (await Promise.race([once(child, 'message'), closed]))[0];
    t.equal(await answer(), 'open');
    return {
      errors: () => errors,
      use: () => (child.send('use'), answer()),
      kill: () => (child.kill('SIGKILL'), closed),
    };
  };
  return { dist, start };
}

async function rewrite(dist: string, change: (code: string) => string) {
  const names = await readdir(dist, { recursive: true });
  for (const file of names.filter((name) => name.endsWith('.js')).map((name) => join(dist, name)))
    await writeFile(file, change(await readFile(file, 'utf8')));
}

/** The internal names of the bundles differ between releases. */
function imitateUpgrade(dist: string) {
  return rewrite(dist, (code) => code.replaceAll(/\w\$\d+\b(?=,|\n| as )/g, '$&_next'));
}

for (const role of ['owner', 'attached'] as const) {
  t.test(`an ${role} process needs no files of the package once it is open`, async (t) => {
    const { dist, start } = await install(t);
    const processes = { owner: await start(), attached: await start() };
    await rename(dist, `${dist}.removed`);
    t.equal(await processes[role].use(), 201);
  });
}

t.test('a takeover is retried while the package is being reinstalled', async (t) => {
  const { dist, start } = await install(t);
  const [owner, attached] = [await start(), await start()];
  await rename(dist, `${dist}.removed`);
  await owner.kill();
  await until('the warning', () => attached.errors().includes('cannot take over'));
  await rename(`${dist}.removed`, dist);
  t.equal(await attached.use(), 201);
});

t.test('a module that the thread cannot find is named, with the remedy', async (t) => {
  const { dist } = await install(t);
  const bundle = join(dist, 'bundle');
  const files = (await readdir(bundle)).filter((name) => /^thread-(?!main).*\.js$/.test(name));
  const importsGrpc = (name: string) => readFileSync(join(bundle, name), 'utf8').includes('@grpc/');
  // First one that is loaded on demand, and then those that the entry point imports.
  for (const removed of [files.filter(importsGrpc), files]) {
    for (const name of removed) await rm(join(bundle, name), { force: true });
    const options = { cwd: dirname(dist), env: {}, encoding: 'utf8', timeout: 60_000 } as const;
    const { stderr } = spawnSync(process.execPath, ['app.js', '{}'], options);
    t.match(stderr, /cannot load a module .*thread-.*serverExternalPackages.*reinstall/);
    t.match(stderr, 'CONFIG_INVALID');
  }
});

for (const thread of sized([true], [true, false])) {
  t.test(`a process with thread: ${thread} takes over after an upgrade in place`, async (t) => {
    const { dist, start } = await install(t);
    const [owner, attached] = [await start(), await start({ thread })];
    await imitateUpgrade(dist);
    await owner.kill();
    t.equal(await attached.use(), 201);
  });
}

t.test('a takeover does not start the node of a release that cannot serve it', async (t) => {
  const { dist, start } = await install(t);
  const [owner, attached] = [await start(), await start()];
  cpSync(dist, `${dist}.kept`, { recursive: true });
  await rewrite(dist, (code) => code.replaceAll(`"${packageVersion}"`, '"99.0.0"'));
  await owner.kill();
  await until('the warning', () => attached.errors().includes('cannot take over'));
  t.match(attached.errors(), `runs LogLog ${packageVersion}, but 99.0.0 has been installed`);
  await rename(dist, `${dist}.removed`);
  await rename(`${dist}.kept`, dist);
  t.equal(await attached.use(), 201);
});

t.test('the compile cache is cleared once it has more than 2,000 files', async (t) => {
  const { dist, start } = await install(t);
  const stale = join(dist, 'bundle', 'thread-main.js.cache', 'stale');
  await mkdir(stale, { recursive: true, mode: 0o700 });
  const survivesWith = async (files: number) => {
    for (let file = 0; file < files; file += 1) await writeFile(join(stale, String(file)), '');
    await (await start()).kill();
    return existsSync(stale);
  };
  t.equal(await survivesWith(1900), true);
  t.equal(await survivesWith(2001), false);
});

const withoutCache =
  (!('enableCompileCache' in module) && 'needs Node.js 22.10') ||
  (process.platform === 'win32' && 'needs POSIX permissions');

t.test('no other user can write the compile cache', { skip: withoutCache }, async (t) => {
  const { dist, start } = await install(t);
  const umask = process.umask(0o002);
  t.teardown(() => void process.umask(umask));
  const cache = join(dist, 'bundle', 'thread-main.js.cache');
  const entries = async () => ['.', ...(await readdir(cache, { recursive: true }))];
  const writableAfterRun = async () => {
    const running = await start();
    await until('the cache files', async () => (await entries()).length > 5);
    await running.kill();
    return (await entries()).filter((name) => statSync(join(cache, name)).mode & 0o022);
  };
  t.same(await writableAfterRun(), [], 'a new cache');
  t.equal(statSync(cache).mode & 0o777, 0o700, 'what Node.js creates later is out of reach');

  const kept = join(cache, 'kept');
  await writeFile(kept, '', { mode: 0o600 });
  await (await start()).kill();
  t.ok(existsSync(kept), 'a private cache is reused');

  // As 0.9.1 leaves it.
  for (const name of await entries())
    if (statSync(join(cache, name)).isDirectory()) await chmod(join(cache, name), 0o775);
  t.same(await writableAfterRun(), [], 'a cache that the group could write');
  t.notOk(existsSync(kept), 'its content is not trusted');
});
