/** Every writer of files syncs them with the handles of Yarn's Plug'n'Play. hosts/toolchains runs the real Yarn. */
import fs from 'node:fs';
import promises from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { openHandle, writeSyncedFile } from '../../../common/file-handle.js';
import { ValueFiles } from '../../../machine/level/value-files.js';
import { FileStore } from '../../../server/archive/stores/file-store.js';
import { systemDisk } from '../../../server/disk/system-disk.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { replaceCalls } from './replace-calls.js';

const { open } = promises;
const { fsync, fdatasync, writev } = fs;

function notImplemented(): never {
  throw new Error('Method not implemented.');
}

async function openAsYarn(path: string, flags: string | number): Promise<object> {
  const handle = await open(path, flags);
  return {
    fd: handle.fd,
    read: handle.read.bind(handle),
    stat: handle.stat.bind(handle),
    truncate: handle.truncate.bind(handle),
    close: handle.close.bind(handle),
    ...{ sync: notImplemented, datasync: notImplemented, writev: notImplemented },
  };
}

/** Replaces the calls until the end of the test. `wasSynced` reports whether a sync of the file has completed. */
async function underYarn(
  t: Test,
  replacements: object = {},
): Promise<{ directory: string; wasSynced: (...names: string[]) => boolean }> {
  const directory = await temporaryDirectory(t);
  const inodes = new Set<number>();
  const recording = (sync: typeof fsync) => (fd: number, done: fs.NoParamCallback) =>
    sync(fd, (error) => {
      if (error === null) inodes.add(fs.fstatSync(fd).ino);
      done(error);
    });
  Object.assign(fs, { fsync: recording(fsync), fdatasync: recording(fdatasync) }, replacements);
  replaceCalls(t, { open: openAsYarn as typeof open, writeFile: notImplemented });
  t.teardown(() => {
    Object.assign(fs, { fsync, fdatasync, writev });
    syncBuiltinESMExports();
  });
  return {
    directory,
    wasSynced: (...names) => inodes.has(fs.statSync(join(directory, ...names)).ino),
  };
}

const parts = [Buffer.from('ab'), Buffer.alloc(0), Buffer.from('cde')];
const contentOf = (...names: string[]): string => fs.readFileSync(join(...names), 'utf8');

t.test("the log's files and directories", async (t) => {
  const { directory, wasSynced } = await underYarn(t);
  const file = await systemDisk.open(join(directory, 'file'), 'create');
  await file.write(parts, 0);
  await file.truncate(4);
  await file.close();
  await systemDisk.syncDirectory(directory);
  t.equal(contentOf(directory, 'file'), 'abcd');
  t.strictSame([wasSynced('file'), wasSynced()], [true, true]);
});

t.test("a store's large values", async (t) => {
  const { directory, wasSynced } = await underYarn(t);
  const files = new ValueFiles(directory);
  await files.append(parts);
  await files.close();
  t.equal(contentOf(directory, '0000000001'), 'abcde');
  t.strictSame([wasSynced('0000000001'), wasSynced()], [true, true]);
});

t.test('an archive in a directory', async (t) => {
  const { directory, wasSynced } = await underYarn(t);
  const store = new FileStore('file:///archive', directory);
  await store.put('first', parts);
  await store.copy('first', 'second');
  t.equal(contentOf(directory, 'second'), 'abcde');
  t.strictSame([wasSynced('first'), wasSynced('second'), wasSynced()], [true, true, true]);
});

t.test('short writes are continued', async (t) => {
  const oneByte = (fd: number, [first]: Buffer[], at: number, done: () => void): void =>
    writev(fd, [first?.subarray(0, 1) ?? Buffer.alloc(0)], at, done);
  // `promisify` takes the names of the results from a symbol of the function.
  Object.setPrototypeOf(oneByte, writev);
  const { directory } = await underYarn(t, { writev: oneByte });
  await writeSyncedFile(join(directory, 'file'), parts);
  t.equal(contentOf(directory, 'file'), 'abcde');
});

t.test('a failed sync is reported', async (t) => {
  const failing = (_: number, done: fs.NoParamCallback): void =>
    done(Object.assign(new Error('I/O error'), { code: 'EIO' }));
  const { directory } = await underYarn(t, { fsync: failing });
  await t.rejects(systemDisk.syncDirectory(directory), { message: /^cannot sync .*: EIO/ });
});

t.test('close waits for a sync in progress, and refuses later ones', async (t) => {
  const late = (fd: number, done: fs.NoParamCallback): void => void setTimeout(fsync, 20, fd, done);
  const { directory } = await underYarn(t, { fsync: late });
  const handle = await openHandle(join(directory, 'file'), 'w');
  await t.resolves(Promise.all([handle.sync(), handle.close()]));
  await t.rejects(handle.sync(), { code: 'EBADF' });
});
