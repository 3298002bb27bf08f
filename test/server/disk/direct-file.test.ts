/** The system calls of direct writes. In simulations, the memory disk loses an extension that was not synced. */
import { constants } from 'node:fs';
import promises from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import type { DiskFile } from '../../../server/disk/disk.js';
import { blockBytes } from '../../../server/disk/disk.js';
import { systemDisk } from '../../../server/disk/system-disk.js';
import { replaceCalls } from './replace-calls.js';

let syncs = 0;
let syncFailure: Error | undefined;
const { open } = promises;
// O_DIRECT is dropped, so that the result does not depend on the file system of the test directory.
const countingOpen: typeof open = async (path, flags) => {
  const handle = await open(path, Number(flags) & ~constants.O_DIRECT);
  const datasync = handle.datasync.bind(handle);
  handle.datasync = async () => {
    if (syncFailure !== undefined) throw syncFailure;
    await datasync();
    syncs += 1;
  };
  return handle;
};

const onLinux = { skip: process.platform !== 'linux' };

async function opened(t: Test, path: string, mode: 'create' | 'write'): Promise<DiskFile> {
  const file = await systemDisk.open(path, mode, 'blocks');
  t.teardown(() => file.close());
  return file;
}

/** Writes a range of blocks, and returns the number of syncs that completed before the write did. */
async function syncsOf(file: DiskFile, from: number, to: number): Promise<number> {
  syncs = 0;
  await file.write([Buffer.alloc((to - from) * blockBytes, 1)], from * blockBytes);
  return syncs;
}

t.test('fdatasync follows every direct write but an overwrite', onLinux, async (t) => {
  replaceCalls(t, { open: countingOpen });
  const path = join(t.testdir(), 'file');
  const file = await opened(t, path, 'create');
  t.equal(await syncsOf(file, 1, 4), 1, 'an extension');
  t.equal(await syncsOf(file, 0, 1), 1, 'a hole');
  t.equal(await syncsOf(file, 0, 4), 0, 'an overwrite');
  t.equal(await syncsOf(file, 3, 5), 1, 'an overwrite that also extends');
  t.equal(await syncsOf(file, 1, 5), 0);
  await file.truncate(2 * blockBytes);
  t.equal(await syncsOf(file, 1, 2), 0);
  t.equal(await syncsOf(file, 2, 3), 1, 'an extension after a truncation');
  t.equal(await syncsOf(file, 8, 9), 1);
  t.equal(await syncsOf(file, 5, 6), 1, 'a hole between two writes');
  t.equal(await syncsOf(await opened(t, path, 'write'), 4, 5), 1, 'a hole in an existing file');
});

t.test('a write fails if its sync does', onLinux, async (t) => {
  replaceCalls(t, { open: countingOpen });
  const file = await opened(t, join(t.testdir(), 'file'), 'create');
  syncFailure = Object.assign(new Error('EIO'), { code: 'EIO' });
  await t.rejects(syncsOf(file, 0, 1), { code: 'DISK_FAILED', systemCode: 'EIO' });
});
