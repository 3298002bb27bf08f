/**
 * An application that saves every kind of position: log offsets with their lineage, stream offsets, feed positions, and the
 * positions of its consumers. Results are compared by the labels of the messages, so they hold if the formats change.
 */
import assert from 'node:assert/strict';
import { quiet } from '../../common/logger.js';
import type { LogLog } from '../../index.js';
import { all } from '../streams/simulated-streams.js';
import { until } from '../support/embedded-cluster.js';
import { threadAtFullSize } from '../support/sizes.js';
import type { Release } from './releases.js';

export const feedPrefix = 'orders/';

/** `rooms/` is sharded. */
const paths = ['orders/1', 'orders/2', 'rooms/1'];
const json = { contentType: 'application/json' };

/** A position as an application stores it, outside LogLog. `after` is the label of the last message before it. */
export type Bookmark = { readonly after: string } & (
  | { readonly kind: 'log'; readonly from: number; readonly lineage?: number }
  | { readonly kind: 'stream' | 'http'; readonly path: string; readonly from: string }
  | { readonly kind: 'feed'; readonly from: string }
);

/** The labels that a read returns, or its error code or HTTP status. */
export type Resumed = string[] | string | number;

/** What each consumer receives next. */
export interface Deliveries {
  /** The cursor of `client.consume`. */
  readonly mailer: { readonly id: string; readonly offset: number; readonly label: string }[];
  /** The consumer group, by stream. */
  readonly billing: Record<string, string[]>;
  /** The position of `streams.consumer`, by stream. */
  readonly reader: Record<string, Resumed>;
}

export function openAt({ library }: Release, directory: string): Promise<LogLog> {
  return library.open({
    ...threadAtFullSize,
    directory,
    segmentBytesMax: 256 * 1024,
    authorize: () => true,
    handleSignals: false,
    logger: quiet,
  });
}

/** Appends that predate a feed have positions of another form, so the first round precedes it. */
export async function install(loglog: LogLog): Promise<void> {
  const { streams } = loglog;
  await streams.shard('rooms/', { logs: 2 });
  for (const path of paths) await streams.create(path, json);
  await writeRound(loglog, 'early');
  await streams.feed(feedPrefix);
}

export async function writeRound({ client, streams, keys }: LogLog, round: string): Promise<void> {
  await client.append(`${round} a`);
  await client.append(`${round} b`);
  for (const path of paths) await streams.append(path, [`${round} ${path}`]);
  await streams.append('orders/1', [`${round} pair a`, `${round} pair b`]);
  await keys.set(round, round);
}

/** Runs every consumer to the end, which moves its position. */
export async function consumeAll({ client, streams }: LogLog): Promise<Deliveries> {
  const { mailer, billing, reader }: Deliveries = { mailer: [], billing: {}, reader: {} };
  await client.consume('mailer', { follow: false }, ({ id, offset, data }) => {
    mailer.push({ id, offset, label: data.toString() });
  });
  const worker = await streams.consume<string>('billing', { prefix: feedPrefix }, (delivery) => {
    (billing[delivery.path] ??= []).push(...delivery.messages);
  });
  await until('the backlog', async () => {
    const [group] = await streams.groups.list();
    return group !== undefined && group.pending + group.leased === 0 && !group.scanning;
  });
  await worker.close();
  for (const path of paths) {
    const consumer = streams.consumer(path, 'reader');
    const chunks = await all(
      streams.read<string>(path, { from: (await consumer.position()) ?? 'start' }),
    );
    reader[path] = chunks.flatMap(({ messages }) => messages);
    await consumer.save((await streams.inspect(path))?.nextOffset ?? assert.fail(path));
  }
  return { mailer, billing, reader };
}

/** The positions after every entry and append that can be read now. */
export async function bookmarksIn({ client, streams }: LogLog): Promise<Bookmark[]> {
  const bookmarks: Bookmark[] = [];
  const { lineage } = await client.end();
  for await (const { data, end } of client.read()) {
    const bookmark = { kind: 'log', after: data.toString(), from: end } as const;
    bookmarks.push(bookmark, { ...bookmark, lineage });
  }
  for (const { path } of await all(streams.list()))
    for await (const { messages, nextOffset } of streams.read<string>(path, { perAppend: true }))
      for (const kind of ['stream', 'http'] as const)
        bookmarks.push({ kind, after: messages.at(-1) ?? '', path, from: nextOffset });
  for await (const { messages, position } of (await streams.feed<string>(feedPrefix)).read())
    bookmarks.push({ kind: 'feed', after: messages.at(-1) ?? '', from: position });
  return bookmarks;
}

export async function resume(loglog: LogLog, bookmark: Bookmark): Promise<Resumed> {
  try {
    return await readFrom(loglog, bookmark);
  } catch (error) {
    // The error may come from an earlier release, so `instanceof` does not apply.
    const { code } = error as { readonly code?: string };
    if (code === undefined) throw error;
    return code;
  }
}

async function readFrom({ client, streams }: LogLog, bookmark: Bookmark): Promise<Resumed> {
  switch (bookmark.kind) {
    case 'log': {
      const { from, lineage } = bookmark;
      const entries = await all(client.read({ from, ...(lineage !== undefined && { lineage }) }));
      return entries.map(({ data }) => data.toString());
    }
    case 'stream': {
      const chunks = await all(streams.read<string>(bookmark.path, { from: bookmark.from }));
      return chunks.flatMap(({ messages }) => messages);
    }
    case 'http': {
      // The handler is called directly, so nothing connects to this URL.
      const url = `http://127.0.0.1/v1/stream/${bookmark.path}?offset=${bookmark.from}`;
      const response = await streams.fetch(new Request(url));
      return response.ok ? ((await response.json()) as string[]) : response.status;
    }
    case 'feed': {
      const feed = await streams.feed<string>(feedPrefix);
      return (await all(feed.read({ from: bookmark.from }))).flatMap(({ messages }) => messages);
    }
  }
}
