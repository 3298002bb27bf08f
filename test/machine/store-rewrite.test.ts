/** Rewriting the files of a store, while it is in use and across crashes. */
import { cp, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { LevelDisk } from '../../machine/level/level-disk.js';
import type { Change } from '../../machine/store/state-disk.js';
import { filesWith, newMarker } from '../support/file-search.js';
import { temporaryDirectory } from '../support/temporary.js';
import { databaseOf, write } from './level-fixture.js';

const { signal } = new AbortController();
const options = { savePolicy: { keysMin: 100, changeBytesMin: 2 ** 20 } };
const openDisk = (directory: string) => LevelDisk.open(directory, 'owner', options);

/** A store whose tables, manifest, values and saved index have a text that has been deleted. */
async function withDeletedText(t: Test) {
  const directory = join(await temporaryDirectory(t), 'store');
  const marker = newMarker();
  const disk = await openDisk(directory);
  const live = new Map<string, Buffer>([['large', Buffer.alloc(20_000, 1)]]);
  for (let at = 0; at < 5000; at += 1) live.set(`key/${at}`, Buffer.from(`value ${at}`));
  const doomed: Change[] = [
    [`z/${marker}`, Buffer.from('a name')],
    ['small', Buffer.from(marker.repeat(20))],
    ['larger', Buffer.from(marker.repeat(1000))],
  ];
  await write(disk, ...live, ...doomed);
  await (await databaseOf(t, disk)).compactRange('\0', '\x7f');
  await write(disk, ...doomed.map(([key]): Change => [key, undefined]));
  await disk.close();
  return { directory, marker, live };
}

function contentOf(disk: LevelDisk): Map<string, unknown> {
  const keys = disk.index.keys.slice('', 0, Infinity);
  return new Map(keys.map((key) => [key, disk.read(key)]));
}

function checkContent(t: Test, disk: LevelDisk, live: Map<string, Buffer>): void {
  const found = contentOf(disk);
  t.equal(disk.damage, undefined);
  t.equal(found.size, live.size);
  t.same(
    [...live].filter(([key, value]) => !value.equals(found.get(key) as Buffer)),
    [],
  );
}

t.test('a rewrite leaves no deleted text, and keeps what is written meanwhile', async (t) => {
  const { directory, marker, live } = await withDeletedText(t);
  const kinds = filesWith(directory, marker).map((path) => path.replaceAll(/[\d-]/g, ''));
  for (const kind of ['.ldb', '.log', 'MANIFEST', 'index', join('values', '/')])
    t.ok(kinds.includes(kind), `the search finds it in ${kind}`);
  const disk = await openDisk(directory);
  let isDone = false;
  const rewritten = disk.rewrite(signal).finally(() => (isDone = true));
  const reading = async (): Promise<void> => {
    for (; !isDone; await nextTurn()) if (String(disk.read('key/7')) !== 'value 7') t.fail('read');
  };
  const reads = reading();
  for (let at = 0; !isDone; at += 1) {
    const changes: [string, Buffer][] = ['a', 'y'].map((key) => [key + at, Buffer.from(`${at}`)]);
    for (const [key, value] of changes) live.set(key, value);
    live.delete(`key/${100 + at}`);
    await write(disk, ...changes, [`key/${100 + at}`, undefined]);
  }
  t.equal(await rewritten, directory);
  await reads;
  t.same(filesWith(directory, marker), []);
  checkContent(t, disk, live);
  await disk.close();
  t.ok((await readdir(directory)).includes('index'), 'the index is saved again');
  await rm(join(directory, 'index'));
  const reopened = await openDisk(directory);
  checkContent(t, reopened, live);
  await reopened.close();
});

t.test('a rewrite waits for a snapshot that still needs a file of values', async (t) => {
  const { directory, marker, live } = await withDeletedText(t);
  const disk = await openDisk(directory);
  const snapshot = disk.snapshot();
  const entry = disk.index.entryOf('large');
  const rewritten = disk.rewrite(signal);
  t.equal(await Promise.race([rewritten, sleep(300, 'waiting')]), 'waiting');
  t.same(snapshot.read('large', entry), live.get('large'));
  snapshot.close();
  await rewritten;
  t.same(filesWith(directory, marker), []);
  await disk.close();
});

t.test('cancelling, closing and clearing end a rewrite, and leave no copy', async (t) => {
  const { directory, live } = await withDeletedText(t);
  const hasCopy = async () => (await readdir(directory)).includes('rewrite');
  for (const ending of ['cancel', 'close', 'clear'] as const) {
    const disk = await openDisk(directory);
    const cancel = new AbortController();
    const rewritten = disk.rewrite(cancel.signal).catch(() => undefined);
    let isDone = false;
    void rewritten.then(() => (isDone = true));
    while (!isDone && !(await hasCopy()));
    if (ending === 'cancel') cancel.abort();
    else await disk[ending]();
    await rewritten;
    t.notOk(await hasCopy(), ending);
    if (ending !== 'close') await disk.close();
    const reopened = await openDisk(directory);
    checkContent(t, reopened, ending === 'clear' ? new Map() : live);
    await reopened.close();
  }
});

t.test('an opening discards an incomplete copy, and installs a complete one', async (t) => {
  const { directory, marker, live } = await withDeletedText(t);
  const [clean, crashed] = [`${directory}-clean`, `${directory}-crashed`];
  await cp(directory, clean, { recursive: true });
  const disk = await openDisk(clean);
  await disk.rewrite(signal);
  await disk.close();
  const isOfLevel = (name: string): boolean => !/^(values|index|LOCK|\.gitignore)$/.test(name);
  const [oldNames, newNames] = [await readdir(directory), await readdir(clean)].map((names) =>
    names.filter(isOfLevel),
  ) as [string[], string[]];
  const states = [
    { isComplete: false, removed: 0, installed: 0 },
    { isComplete: true, removed: 0, installed: 0 },
    { isComplete: true, removed: 3, installed: 0 },
    { isComplete: true, removed: Infinity, installed: 2 },
    { isComplete: true, removed: Infinity, installed: Infinity },
  ];
  for (const { isComplete, removed, installed } of states) {
    await rm(crashed, { recursive: true, force: true });
    await cp(directory, crashed, { recursive: true });
    await mkdir(join(crashed, 'rewrite'));
    for (const name of newNames.slice(isComplete ? 0 : 1))
      await cp(join(clean, name), join(crashed, 'rewrite', name));
    if (isComplete) {
      for (const name of ['values', 'index']) await rm(join(crashed, name), { recursive: true });
      await cp(join(clean, 'values'), join(crashed, 'values'), { recursive: true });
      await writeFile(join(crashed, 'rewrite', 'complete'), '');
    }
    for (const name of oldNames.slice(0, removed)) await rm(join(crashed, name));
    for (const name of newNames.slice(0, installed))
      await cp(join(clean, name), join(crashed, name));
    const reopened = await openDisk(crashed);
    checkContent(t, reopened, live);
    await reopened.close();
    t.notOk((await readdir(crashed)).includes('rewrite'));
    t.equal(filesWith(crashed, marker).length === 0, isComplete);
  }
});
