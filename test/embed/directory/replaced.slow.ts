/** A data directory is moved, deleted or reverted while a forgotten process runs its node. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, rename, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { Node, open, Streams, verifyDirectory } from '../../../index.js';
import { LevelDisk } from '../../../machine/level/level-disk.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { sized, threadAtFullSize } from '../../support/sizes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { HostProcess, until } from '../../support/host-process.js';
import { canMount } from '../../system/nemesis/namespace.js';
import { contentsOf, UserProcess } from './user-process.js';

/** A node that is writing can notice the loss of its segment before that of the directory. */
const lost = {
  code: 'DISK_FAILED',
  message:
    /was deleted or moved, or its files were replaced|\.segment was deleted, moved or replaced/,
};

/** Each replaces `data` with the contents of `copy`. */
const replacements = {
  moved: 'mv data old && cp -a copy restored && mv restored data',
  reverted: 'find data -mindepth 1 -delete && cp -a copy/. data',
};

/** A directory with the key `before`, and a copy of it. */
async function site(t: Test) {
  const root = await temporaryDirectory(t);
  const [directory, copy] = [join(root, 'data'), join(root, 'copy')];
  const first = await open({ directory, segmentBytesMax: 2 ** 20, ...threadAtFullSize });
  await first.keys.set('before', 1);
  await first.client.logs.create('named');
  await first.close();
  await cp(directory, copy, { recursive: true });
  let repetitions = 0;
  const replace = async (how: keyof typeof replacements): Promise<void> => {
    try {
      await promisify(execFile)('sh', ['-c', replacements[how]], { cwd: root });
    } catch (error) {
      // A running store has changed its files during the deletion. An operator would repeat the command.
      if (!/^find: /m.test(String(error)) || (repetitions += 1) > 3) throw error;
      await replace(how);
    }
  };
  return { root, directory, copy, replace };
}

for (const how of ['moved', 'reverted'] as const) {
  t.test(`the processes of a directory that was ${how} leave its replacement alone`, async (t) => {
    const { directory, copy, replace } = await site(t);
    const users = [
      await UserProcess.open(t, { directory }),
      await UserProcess.open(t, { directory }),
    ];
    for (const user of users) await user.call('set', 'after');
    await replace(how);
    for (const user of users)
      await t.rejects(user.call('append', 'late'), 'no write is acknowledged');
    await until('the failures', () => users.every(({ failure }) => failure !== undefined));
    for (const user of users) t.match(user.failure, lost);
    await Promise.all(users.map((user) => user.end('SIGTERM')));
    t.strictSame(await contentsOf(directory), await contentsOf(copy));
  });

  for (const ending of sized(['SIGTERM'] as const, ['SIGTERM', 'SIGKILL'] as const))
    t.test(
      `a server that starts on a directory that was ${how} gets its data, also after ${ending}`,
      async (t) => {
        const { directory, replace } = await site(t);
        const [worker, server] = [await UserProcess.open(t, { directory }), new UserProcess(t)];
        await worker.call('set', 'after');
        await replace(how);
        await server.call('open', { directory });
        t.equal(await server.call('owner'), server.pid);
        await server.call('set', 'new');
        await Promise.all([worker.end(ending), server.end(ending)]);
        t.same((await verifyDirectory(directory)).problems, []);
        await using last = await open({ directory, ...threadAtFullSize });
        t.strictSame(
          await Promise.all(
            ['before', 'after', 'new'].map(async (key) => (await last.keys.get(key)) !== undefined),
          ),
          [true, false, true],
        );
      },
    );
}

t.test('an owner leaves no socket that it recreated during a revert', async (t) => {
  const { directory, copy } = await site(t);
  const owner = await UserProcess.open(t, { directory });
  const socket = join(directory, 'socket');
  await rm(socket);
  await until('the new socket', () => existsSync(socket));
  await rm(join(directory, 'hard-state'));
  await cp(join(copy, 'hard-state'), join(directory, 'hard-state'));
  t.match(await until('the failure', () => owner.failure), lost);
  await owner.end('SIGTERM');
  t.notOk(existsSync(socket));
});

t.test('an attached process does not take over the replacement of a suspended owner', async (t) => {
  const { directory, copy, replace } = await site(t);
  const [owner, other] = [
    await UserProcess.open(t, { directory }),
    await UserProcess.open(t, { directory }),
  ];
  for (const { child } of [owner, other]) child.kill('SIGSTOP');
  await replace('reverted');
  await owner.end('SIGKILL');
  other.child.kill('SIGCONT');
  t.match(await until('the failure', () => other.failure), lost);
  await other.end('close');
  t.strictSame(await contentsOf(directory), await contentsOf(copy));
});

t.test('an idle node of Node.start stops, and a redirected link does not stop it', async (t) => {
  const { root, directory, copy, replace } = await site(t);
  const link = join(root, 'current');
  await symlink(directory, link);
  const node = await Node.start({
    id: 'n1',
    clusterName: 'loglog',
    directory: link,
    logger: quiet,
  });
  const streams = await Streams.open(node);
  await rm(link);
  await symlink(copy, link);
  const expected = await contentsOf(copy);
  await streams.create('large', { content: Buffer.alloc(3 * 2 ** 20) });
  await replace('moved');
  t.match(await node.failed, lost);
  await streams.close().catch(() => undefined);
  await node.stop();
  t.strictSame([await contentsOf(directory), await contentsOf(copy)], [expected, expected]);
});

t.test(
  'a store does not touch another that has taken its path',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const root = await temporaryDirectory(t);
    const [path, other] = [join(root, 'store'), join(root, 'other')];
    const random = seededRandom(1);
    await (await LevelDisk.open(other, 'owner')).close();
    const expected = await contentsOf(other);
    const disk = await LevelDisk.open(path, 'owner');
    await t.rejects(LevelDisk.open(path, 'owner'), { code: 'DIRECTORY_IN_USE' });
    await rename(path, join(root, 'moved'));
    await rename(other, path);
    // Enough for LevelDB to write and compact tables.
    for (let batch = 1; batch <= 12; batch += 1)
      await disk.write([[`key ${batch}`, random.bytes(2 ** 20)]], batch);
    await t.rejects(disk.clear(), { message: /store was moved or replaced/ });
    await disk.close();
    t.strictSame(await contentsOf(path), expected);
  },
);

t.test('a store whose directory was deleted is rebuilt in its place', async (t) => {
  const path = join(await temporaryDirectory(t), 'store');
  const disk = await LevelDisk.open(path, 'owner');
  await disk.write([['old', Buffer.from('1')]], 1);
  await rm(path, { recursive: true });
  await disk.clear();
  await disk.write([['new', Buffer.from('2')]], 2);
  await disk.close();
  const reopened = await LevelDisk.open(path, 'owner');
  t.strictSame(reopened.index.keys.every(1), ['new']);
  await reopened.close();
});

t.test('process.exit leaves no socket', async (t) => {
  const root = await temporaryDirectory(t);
  const directory = join(root, 'data');
  await mkdir(directory);
  await (await UserProcess.open(t, { directory })).end('exit');
  t.notOk(existsSync(join(directory, 'socket')));

  const [owner, other] = [
    await UserProcess.open(t, { directory }),
    await UserProcess.open(t, { directory }),
  ];
  await owner.call('set', 'a');
  other.child.kill('SIGSTOP');
  await owner.end('exit');
  await cp(directory, join(root, 'copy'), { recursive: true });
  t.ok((await readdir(directory)).includes('socket'), 'an empty file announces the takeover');
  other.child.kill('SIGCONT');
  t.strictSame(await other.call('keys'), ['a']);
  await other.end('exit');
  t.notOk(existsSync(join(directory, 'socket')));
});

for (const part of ['log', 'logs']) {
  t.test(`no write is acknowledged after ${part}/ was deleted`, async (t) => {
    const { directory } = await site(t);
    const loglog = await open({ directory, logger: quiet });
    const other = await UserProcess.open(t, { directory });
    const client = part === 'log' ? loglog.client : loglog.client.log('named');
    await client.append('first');
    await rm(join(directory, part), { recursive: true });
    await t.rejects(client.append('second', { timeoutMs: 3000 }));
    const failure = { code: 'DISK_FAILED', message: /was deleted, moved or replaced/ };
    t.match(await loglog.node?.failed, failure);
    t.match(await until('the failure', () => other.failure), failure, 'no process takes over');
    await loglog.close();
  });
}

t.test('a node that fails while its job store opens releases the directory', async (t) => {
  const { directory, replace } = await site(t);
  const first = await UserProcess.open(t, { directory });
  await first.call('lock');
  await first.end('SIGKILL');
  const second = await UserProcess.open(t, { directory });
  await replace('reverted');
  const server = await UserProcess.open(t, { directory });
  t.strictSame(server.log, [], 'open does not have to wait for the lock');
  t.match(await until('the failure', () => second.failure), lost);
});

const withoutMounts = !(await canMount()) && 'mount namespaces are unavailable';

t.test(
  'another process takes over if only the path of the owner is gone',
  { skip: withoutMounts },
  async (t) => {
    const { root, directory } = await site(t);
    const mounted = join(root, 'mounted');
    await mkdir(mounted);
    const source = `
    const { open } = await import('${new URL('../../../index.js', import.meta.url).href}');
    const { execFileSync } = await import('node:child_process');
    const { node } = await open({ directory: process.argv[1] });
    process.once('SIGUSR2', () => execFileSync('umount', ['-l', process.argv[1]]));
    console.log('serving');
    console.log((await node.failed).code);`;
    const script = 'mount --bind "$1" "$2" && exec "$0" --input-type=module --eval "$3" "$2"';
    const owner = new HostProcess(t, root, [
      'unshare',
      '-rm',
      'sh',
      '-c',
      script,
      process.execPath,
      directory,
      mounted,
      source,
    ]);
    await until('the owner', () => owner.output.includes('serving'));
    const other = await UserProcess.open(t, { directory });
    process.kill(Number(await other.call('owner')), 'SIGUSR2');
    await until('the failure', () => owner.output.includes('DISK_FAILED'));
    await other.call('set', 'after');
    t.strictSame([await other.call('owner'), other.failure], [other.pid, undefined]);
  },
);
