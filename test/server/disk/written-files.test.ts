import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { DirectoryGuard } from '../../../common/directory-guard.js';
import { systemDiskWith } from '../../../server/disk/system-disk.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { canMount } from '../../system/nemesis/namespace.js';

const lost = { code: 'DISK_FAILED' };
const [ext4, nfs] = [0xef53, 0x6969];
const skip = process.platform !== 'linux' && 'the fast path needs Linux';

/** Replaces functions of `node:fs` until the end of the test. */
function replaceSyncCalls(t: Test, replacements: Record<string, unknown>): void {
  const originals = Object.entries(fs).filter(([name]) => name in replacements);
  Object.assign(fs, replacements);
  syncBuiltinESMExports();
  t.teardown(() => {
    Object.assign(fs, Object.fromEntries(originals));
    syncBuiltinESMExports();
  });
}

/** Opens `data/log/file` on a file system that reports ext4, unless `calls` replaces `statfsSync`. */
async function openFile(t: Test, calls: Record<string, unknown> = {}, isLinked = false) {
  const root = fs.realpathSync(await temporaryDirectory(t));
  const path = join(root, 'data/log/file');
  fs.mkdirSync(join(root, 'data'));
  fs.mkdirSync(join(root, isLinked ? 'target' : 'data/log'));
  if (isLinked) fs.symlinkSync('../target', join(root, 'data/log'));
  const { statSync } = fs;
  const examined: string[] = [];
  replaceSyncCalls(t, {
    statfsSync: () => ({ type: ext4 }),
    statSync(name: string, options: fs.StatSyncOptions) {
      examined.push(name);
      return statSync(name, options);
    },
    ...calls,
  });
  const guard = new DirectoryGuard(join(root, 'data'));
  const disk = systemDiskWith({ guard });
  const file = await disk.open(path, 'create');
  t.teardown(() => file.close().finally(() => guard.close()));
  return {
    disk,
    path,
    shell: (script: string) => execFileSync('sh', ['-c', script], { cwd: root }),
    /** Resolves with the paths that the write has passed to `stat`. */
    write: async (): Promise<string[]> => {
      examined.length = 0;
      await file.write([Buffer.from('entry')], 0);
      return [...examined];
    },
  };
}

const replacements = {
  'the file is deleted': 'rm data/log/file',
  'the file is renamed': 'mv data/log/file data/log/other',
  'a copy is renamed over the file': 'cp data/log/file copy && mv copy data/log/file',
  'the directory is swapped for a copy': 'mv data old && cp -a old data',
};

const fallbacks = {
  'without /proc': { readlinkSync: () => fs.readFileSync('') },
  // A change by another host does not show in the link.
  'on NFS': { statfsSync: () => ({ type: nfs }) },
};

for (const [event, script] of Object.entries(replacements)) {
  for (const [where, calls] of Object.entries({ 'on the fast path': undefined, ...fallbacks })) {
    t.test(`${where}, a write fails after ${event}`, { skip }, async (t) => {
      const { path, write, shell } = await openFile(t, calls);
      t.equal((await write()).includes(path), calls !== undefined, 'only a fallback uses stat');
      shell(script);
      await t.rejects(write(), lost);
    });
  }
}

t.test("the fast path continues after the node's own rename", { skip }, async (t) => {
  const { disk, path, write } = await openFile(t);
  await disk.rename(path, `${path}.new`);
  t.notOk((await write()).includes(`${path}.new`));
});

t.test('a changed link alone does not fail a write', { skip }, async (t) => {
  const { path, write, shell } = await openFile(t);
  shell('ln data/log/file other && rm data/log/file && ln other data/log/file');
  t.ok((await write()).includes(path));
});

t.test(
  'a write fails after a symbolic link in the directory is redirected',
  { skip },
  async (t) => {
    const { write, shell } = await openFile(t, {}, true);
    await write();
    shell('cp -a target copy && ln -sfn ../copy data/log');
    await t.rejects(write(), lost);
  },
);

const withoutMounts = skip || (!(await canMount()) && 'mount namespaces are unavailable');

for (const command of [
  'mount --bind copy data',
  'mount --bind copy/log data/log',
  'umount -l data',
]) {
  t.test(`a write fails after ${command}`, { skip: withoutMounts }, async (t) => {
    const source = `
      import { execSync } from 'node:child_process';
      import { DirectoryGuard } from '${new URL('../../../common/directory-guard.js', import.meta.url).href}';
      import { systemDiskWith } from '${new URL('../../../server/disk/system-disk.js', import.meta.url).href}';
      execSync('mkdir data && mount -t tmpfs test data && mkdir data/log');
      const disk = systemDiskWith({ guard: new DirectoryGuard('data') });
      const file = await disk.open('data/log/file', 'create');
      await file.write([Buffer.from('first')], 0);
      execSync('cp -a data copy && ${command}');
      await file.write([Buffer.from('second')], 0).catch((error) => console.log(error.code));
      await file.close();`;
    const args = ['-rm', process.execPath, '--input-type=module', '--eval', source];
    const cwd = await temporaryDirectory(t);
    t.equal(execFileSync('unshare', args, { cwd, encoding: 'utf8' }).trim(), lost.code);
  });
}
