/** `open` on a damaged, deleted or full data directory, and in unusual places. */
import { spawnSync } from 'node:child_process';
import { mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { temporaryDirectory } from '../support/temporary.js';
import { HostProcess } from '../support/host-process.js';
import { codeOf } from '../streams/simulated-streams.js';

const importOpen = `import { open } from '${new URL('../../index.js', import.meta.url).href}';`;
const evaluate = (source: string) => [process.execPath, '--input-type=module', '--eval', source];

t.test('another name fails the start with a remedy, and a damaged store is rebuilt', async (t) => {
  const directory = await temporaryDirectory(t);
  const options = { directory, id: 'app', clusterName: 'shop', thread: false };
  const first = await open(options);
  await first.streams.create('a');
  await first.close();
  await t.rejects(open({ ...options, clusterName: 'loglog' }), {
    message: /the options id and clusterName/,
  });
  await t.rejects(open({ ...options, id: 'n1' }), { message: /the options id and clusterName/ });
  const store = join(directory, 'streams');
  for (const current of ['MANIFEST-999999\n', 'damaged']) {
    await writeFile(join(store, 'CURRENT'), current);
    await using rebuilt = await open(options);
    t.ok(await rebuilt.streams.inspect('a'));
  }
  await rm(store, { recursive: true });
  const { streams, close } = await open(options);
  t.ok(await streams.inspect('a'));
  await close();
});

t.test('a symbolic link leads to the same instance', async (t) => {
  const root = await temporaryDirectory(t);
  await mkdir(join(root, 'real'));
  await symlink(join(root, 'real'), join(root, 'link'));
  const [first, second] = await Promise.all(
    ['link', 'real'].map((name) => open({ directory: join(root, name, 'new', 'data') })),
  );
  t.equal(first, second);
  await first?.close();
});

t.test('appends are not acknowledged into a deleted directory', async (t) => {
  const directory = join(await temporaryDirectory(t), 'data');
  let isNoticed = false;
  const logger = { ...quiet, error: () => void (isNoticed = true) };
  const { streams, close } = await open({ directory, logger });
  await streams.create('a');
  let lateAppends = 0;
  const writers = Array.from({ length: 4 }, async () => {
    for (let isLate = false; (await codeOf(streams.append('a', 'x'))) === 'ok'; isLate = isNoticed)
      if (isLate) lateAppends += 1;
  });
  await rm(directory, { recursive: true, maxRetries: 5 });
  // Timers and file operations keep their order on a slow host. A check that was in progress needs the second round.
  for (let round = 0; round < 2 && !isNoticed; round += 1) {
    await sleep(1000);
    await readdir(dirname(directory));
  }
  t.ok(isNoticed, 'the directory is checked every second');
  await Promise.all(writers);
  t.equal(lateAppends, 0, 'no append that begins afterwards is acknowledged');
  await t.rejects(open({ directory }), { code: 'DISK_FAILED', message: /deleted or moved/ });
  await close();
  const again = await open({ directory });
  t.equal(await again.streams.inspect('a'), undefined);
  await again.close();
});

t.test('a temporary instance that is not closed is deleted on exit', async (t) => {
  const TMPDIR = await temporaryDirectory(t);
  const source = `${importOpen} await open({ temporary: true }); process.exit(7);`;
  t.equal(await new HostProcess(t, TMPDIR, evaluate(source), { TMPDIR }).exited, 7);
  t.strictSame(await readdir(TMPDIR), []);
});

t.test('a preloaded module that starts a node does not start threads without end', async (t) => {
  const directory = await temporaryDirectory(t);
  const run = async (condition: string) => {
    await writeFile(
      join(directory, 'preload.mjs'),
      `${importOpen} import { isMainThread } from 'node:worker_threads';
      if (${condition}) await (await open()).close();`,
    );
    const variables = { NODE_OPTIONS: '--import ./preload.mjs' };
    const host = new HostProcess(t, directory, evaluate('0'), variables);
    return { status: await host.exited, output: host.output };
  };
  t.strictSame(await run('true'), { status: 0, output: '' });
  t.match(await run('isMainThread'), { status: 0 });
});

const mount = ['unshare', '-rm', 'sh', '-c', 'mount -t tmpfs -o size=16m tmpfs "$0" && exec "$@"'];
const skip =
  spawnSync('unshare', [...mount.slice(1), '/mnt', 'true']).status !== 0 &&
  'mount namespaces are unavailable';

t.test('the stores of own machines continue after a full disk', { skip }, async (t) => {
  const [volume, directory] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const program = fileURLToPath(new URL('full-stores.js', import.meta.url));
  const command = [...mount, volume, process.execPath, program, volume, directory];
  const host = new HostProcess(t, '/', command);
  t.equal(await host.exited, 0, 'every command is applied once', { output: host.output });
});

t.test('streams and shards resume after a full disk', { skip }, async (t) => {
  const [volume, directory] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  const program = fileURLToPath(new URL('full-disk.js', import.meta.url));
  const command = [...mount, volume, process.execPath, program, volume, directory];
  const host = new HostProcess(t, '/', command);
  t.equal(await host.exited, 0, 'every append is stored once', { output: host.output });
});
