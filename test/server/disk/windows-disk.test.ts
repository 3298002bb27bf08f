/** The disk with the restrictions of Windows, emulated. test/third-party/platforms/windows.slow.ts runs the real build. */
import { readdirSync, writeFileSync } from 'node:fs';
import promises from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type * as SystemDisk from '../../../server/disk/system-disk.js';
import { replaceCalls } from './replace-calls.js';

const failure = (code: string): Error => Object.assign(new Error(code), { code });
const { open, rename } = promises;
const renameFailures: string[] = [];
const windowsCalls: Partial<typeof promises> = {
  open: async (path, flags) => {
    const handle = await open(path, flags);
    if (flags === 0) handle.sync = () => Promise.reject(failure('EPERM'));
    return handle;
  },
  rename: (from, to) => {
    const code = renameFailures.shift();
    return code === undefined ? rename(from, to) : Promise.reject(failure(code));
  },
};

/** A second instance of the module, so that other test files in this process keep the real platform. */
async function importForWindows(): Promise<typeof SystemDisk> {
  const url = new URL('../../../server/disk/system-disk.js', import.meta.url).href;
  // Its dependencies are shared, so they are loaded first.
  await import(url);
  const { platform } = process;
  Object.defineProperty(process, 'platform', { value: 'win32' });
  try {
    return (await import(`${url}?windows`)) as typeof SystemDisk;
  } finally {
    Object.defineProperty(process, 'platform', { value: platform });
  }
}

const { systemDisk: disk } = await importForWindows();

t.test('directories are created although read-only handles cannot be synced', async (t) => {
  replaceCalls(t, windowsCalls);
  const directory = t.testdir();
  await disk.makeDirectory(join(directory, 'a', 'b'));
  await disk.syncDirectory(directory);
  t.same(readdirSync(join(directory, 'a')), ['b']);
  await t.rejects(disk.syncDirectory(join(directory, 'missing')), { code: 'DISK_FAILED' });
});

t.test('a rename waits for a virus scanner, but not for a failing disk', async (t) => {
  replaceCalls(t, windowsCalls);
  const directory = t.testdir();
  writeFileSync(join(directory, 'a'), '');
  renameFailures.push('EPERM', 'EBUSY');
  await disk.rename(join(directory, 'a'), join(directory, 'b'));
  t.same(readdirSync(directory), ['b']);
  renameFailures.push('EIO');
  await t.rejects(disk.rename(join(directory, 'b'), join(directory, 'c')), { code: 'DISK_FAILED' });
});
