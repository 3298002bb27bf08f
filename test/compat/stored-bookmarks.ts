/**
 * Saved positions in stored-release.ts, from 0.13.0: in a plain history, after an erasure, and after a restore. Each part has a
 * data directory, a backup, the positions that an application has saved, and what the release itself returned for each.
 */
import assert from 'node:assert/strict';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { LogLog } from '../../index.js';
import { all } from '../streams/simulated-streams.js';
import { filesWith, newMarker } from '../support/file-search.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Bookmark, Deliveries, Resumed } from './bookmarks.js';
import {
  bookmarksIn,
  consumeAll,
  feedPrefix,
  install,
  openAt,
  resume,
  writeRound,
} from './bookmarks.js';
import type { Release, Version } from './releases.js';
import { current, loglog } from './releases.js';

/** What an application finds in a data directory. */
interface Findings {
  /** Each saved position, with the result of a read from it. */
  readonly reads: readonly (Bookmark & { readonly resumed: Resumed })[];
  /** The labels in every stream and in the feed, from the start. */
  readonly contents: Record<string, Resumed>;
  readonly keys: readonly (readonly [key: string, value: unknown, version: number])[];
  readonly deliveries: Deliveries;
}

export interface StoredBookmarks {
  /** The lineage of the default log in `data`. */
  readonly lineage: number;
  readonly inData: Findings;
  /** After a restore of `backup`, which has everything in `data`, but starts a new lineage. */
  readonly inBackup: Findings;
  /** A text that was erased. */
  readonly erased?: string;
}

/** Moves the consumers. */
async function find(app: LogLog, saved: readonly Bookmark[]): Promise<Findings> {
  const reads = [];
  for (const bookmark of saved) reads.push({ ...bookmark, resumed: await resume(app, bookmark) });
  const start = { after: '', from: 'start' };
  const contents = {
    [feedPrefix]: await resume(app, { ...start, kind: 'feed' }),
  } as Findings['contents'];
  for (const { path } of await all(app.streams.list()))
    contents[path] = await resume(app, { ...start, kind: 'stream', path });
  const keys = (await all(app.keys.list())).map(
    ({ key, value, version }) => [key, value, version] as const,
  );
  return { reads, contents, keys, deliveries: await consumeAll(app) };
}

async function copyOfData(t: Test, directory: string): Promise<string> {
  const copy = join(await temporaryDirectory(t), 'data');
  await cp(join(directory, 'data'), copy, { recursive: true });
  return copy;
}

async function restoreBackup(t: Test, release: Release, directory: string): Promise<string> {
  const restored = join(await temporaryDirectory(t), 'data');
  await loglog(release, 'restore', join(directory, 'backup'), '--data', restored);
  return restored;
}

/** Backs up the stopped `data`, and records what the release finds in copies of both. */
async function record(
  t: Test,
  release: Release,
  directory: string,
  bookmarks: readonly Bookmark[],
): Promise<StoredBookmarks> {
  await loglog(release, 'backup', join(directory, 'backup'), '--data', join(directory, 'data'));
  const saved = [...new Map(bookmarks.map((each) => [JSON.stringify(each), each])).values()];
  await using copy = await openAt(release, await copyOfData(t, directory));
  await using restored = await openAt(release, await restoreBackup(t, release, directory));
  const { lineage } = await copy.client.end();
  return { lineage, inData: await find(copy, saved), inBackup: await find(restored, saved) };
}

/** Leaves every consumer before the round `unread`. */
async function writeHistory(app: LogLog): Promise<void> {
  await install(app);
  await writeRound(app, 'consumed');
  await consumeAll(app);
  await writeRound(app, 'unread');
}

/** Includes the positions of a fork, of a trimmed stream and of a deleted one. */
export async function storeBookmarks(
  t: Test,
  release: Release,
  directory: string,
): Promise<StoredBookmarks> {
  await using app = await openAt(release, join(directory, 'data'));
  const { streams } = app;
  await writeHistory(app);
  await streams.fork('orders/2', 'orders/fork');
  await streams.append('orders/fork', ['in the fork']);
  await streams.create('orders/deleted', { content: ['deleted'] });
  await streams.create('orders/trimmed', { content: ['trimmed a'] });
  const { nextOffset } = await streams.append('orders/trimmed', ['trimmed b']);
  await streams.append('orders/trimmed', ['untrimmed']);
  await writeRound(app, 'last');
  const bookmarks = await bookmarksIn(app);
  await streams.delete('orders/deleted');
  await streams.trim('orders/trimmed', nextOffset);
  await app.close();
  return record(t, release, directory, bookmarks);
}

export async function storeErased(
  t: Test,
  release: Release,
  directory: string,
): Promise<StoredBookmarks> {
  const [data, erased] = [join(directory, 'data'), newMarker()];
  await using app = await openAt(release, data);
  await writeHistory(app);
  await app.keys.set(erased, erased);
  await app.streams.create(`orders/${erased}`, { content: [erased] });
  await writeRound(app, 'before the erasure');
  const bookmarks = await bookmarksIn(app);
  await app.keys.delete(erased);
  await app.streams.delete(`orders/${erased}`);
  assert.notDeepEqual(filesWith(data, erased), []);
  await loglog(release, 'reclaim', '--erase', '--data', data);
  await writeRound(app, 'after the erasure');
  bookmarks.push(...(await bookmarksIn(app)));
  await app.close();
  return { ...(await record(t, release, directory, bookmarks)), erased };
}

/** The restore undoes the round `lost`, whose log offsets the later rounds reuse. `first-backup` is its source. */
export async function storeRestored(
  t: Test,
  release: Release,
  directory: string,
): Promise<StoredBookmarks> {
  const [data, backup] = [join(directory, 'data'), join(directory, 'first-backup')];
  await using original = await openAt(release, data);
  await writeHistory(original);
  await loglog(release, 'backup', backup, '--data', data);
  await writeRound(original, 'lost');
  await consumeAll(original);
  const bookmarks = await bookmarksIn(original);
  await original.close();
  await rm(data, { recursive: true });
  await loglog(release, 'restore', backup, '--data', data);

  await using app = await openAt(release, data);
  await writeRound(app, 'after the restore');
  await consumeAll(app);
  await writeRound(app, 'last');
  bookmarks.push(...(await bookmarksIn(app)));
  await app.close();
  return record(t, release, directory, bookmarks);
}

/** The last saved positions are still the ends, and they lead to exactly the next appends. */
async function checkWrites(t: Test, app: LogLog, { reads }: Findings): Promise<void> {
  const path = 'orders/2';
  const lastOf = (kind: Bookmark['kind']) =>
    reads.findLast((each) => each.kind === kind && (!('path' in each) || each.path === path)) ??
    assert.fail(`no position of a ${kind} is stored`);
  const [inStream, inFeed] = [lastOf('stream'), lastOf('feed')];
  const { nextOffset } = await app.streams.append(path, ['new'], { expect: String(inStream.from) });
  t.strictSame([await resume(app, inStream), await resume(app, inFeed)], [['new'], ['new']]);
  const [latest] = await all((await app.streams.feed(feedPrefix)).read({ last: 1 }));
  t.equal(nextOffset > inStream.from, true, 'a new offset sorts after a saved one');
  t.equal((latest?.position ?? '') > inFeed.from, true, 'a new position sorts after a saved one');
  await app.client.append('new');
  const { mailer, billing } = await consumeAll(app);
  t.strictSame([mailer.map(({ label }) => label), billing], [['new'], { [path]: ['new'] }]);
}

/** Returns the lineage of the default log. */
async function checkDirectory(
  t: Test,
  data: string,
  expected: Findings,
  erased?: string,
): Promise<number> {
  await using app = await openAt(current, data);
  const { lineage } = await app.client.end();
  const found = await find(app, expected.reads);
  for (const name of ['reads', 'contents', 'keys', 'deliveries'] as const)
    t.strictSame(found[name], expected[name], name);
  await checkWrites(t, app, expected);
  await app.close();
  if (erased !== undefined) t.strictSame(filesWith(data, erased), [], 'no file has erased data');
  return lineage;
}

/** A restore is slow, so the quick size restores only the backup that has two lineages. */
export async function checkBookmarks(
  t: Test,
  _: Version,
  directory: string,
  { lineage, inData, inBackup, erased }: StoredBookmarks,
): Promise<void> {
  const isRestored = inData.reads.some(({ resumed }) => resumed === 'HISTORY_CHANGED');
  await t.test('from the stores', async (t) => {
    t.equal(await checkDirectory(t, await copyOfData(t, directory), inData, erased), lineage);
  });
  await t.test('from the log', async (t) => {
    const data = await copyOfData(t, directory);
    for (const store of ['jobs', 'streams']) await rm(join(data, store), { recursive: true });
    t.equal(await checkDirectory(t, data, inData, erased), lineage);
  });
  await t.test('from the backup', { skip: !isRestored && atQuickSize }, async (t) => {
    const data = await restoreBackup(t, current, directory);
    t.not(await checkDirectory(t, data, inBackup, erased), lineage);
  });
}
