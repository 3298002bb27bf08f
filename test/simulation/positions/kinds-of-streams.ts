/** The offsets of streams, and the positions of feeds. */
import type { Client } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import type { Feed, StreamChunk } from '../../../index.js';
import { LogLogError, Streams } from '../../../index.js';
import { all, json, messagesOf, request } from '../../streams/simulated-streams.js';
import type { Follower, Kind } from './kind.js';
import { each } from './kind.js';

const path = 'orders/of/this/year/1';

const host: NonNullable<Kind['host']> = (node) => Streams.open(node);

const opened = new WeakMap<Client, Promise<Streams>>();

/** They end with their client. */
function streamsOf(client: Client): Promise<Streams> {
  const streams =
    opened.get(client) ?? Streams.open(client, { replica: false, authorize: () => true });
  opened.set(client, streams);
  return streams;
}

const append = each(async (client, text) => {
  const streams = await streamsOf(client);
  await streams.create(path, json);
  return (await streams.append(path, [text])).nextOffset;
});

type Resume = (streams: Streams, saved: string) => Promise<string[]>;

function offset(name: string, resume: Resume): Kind<string> {
  return {
    name,
    whenLost: 'fails',
    codes: ['HISTORY_CHANGED'],
    foreignCodes: ['WRONG_CLUSTER', 'STREAM_NOT_FOUND'],
    host,
    write: append,
    resume: async (client, saved) => resume(await streamsOf(client), saved),
  };
}

function condition(
  name: string,
  change: (streams: Streams, expect: string) => Promise<unknown>,
): Kind<string> {
  return {
    ...offset(name, (streams, expect) => change(streams, expect).then(() => [])),
    isCondition: true,
    codes: ['CONDITION_FAILED'],
    foreignCodes: ['CONDITION_FAILED', 'STREAM_NOT_FOUND'],
  };
}

const read = (streams: Streams, from?: string): Promise<string[]> =>
  messagesOf(streams.read<string>(path, { from }));

/** Throws the code that corresponds to a refusal. The two causes of 410 differ only in their text. */
async function overHttp(streams: Streams, query: string, init?: RequestInit): Promise<string> {
  const response = await request(streams, path + query, init);
  const body = await response.text();
  if (response.ok) return body;
  const gone = body.includes('another cluster') ? 'WRONG_CLUSTER' : 'HISTORY_CHANGED';
  const codes = { 404: 'STREAM_NOT_FOUND', 410: gone, 412: 'CONDITION_FAILED' } as const;
  throw new LogLogError(codes[response.status as keyof typeof codes] ?? 'INTERNAL', body);
}

async function readAfterFork(streams: Streams, at: string): Promise<string[]> {
  await streams.fork(path, 'fork', { at });
  const { messages } = await streams.load('fork');
  await streams.delete('fork');
  return (await read(streams)).slice(messages.length);
}

async function readAtConsumer(streams: Streams, saved: string): Promise<string[]> {
  const consumer = streams.consumer(path, 'reader');
  await consumer.save(saved);
  return read(streams, await consumer.position());
}

interface FeedPosition {
  readonly prefix: string;
  readonly from: string;
}

async function lastPositions(feed: Feed, prefix: string, last: number): Promise<FeedPosition[]> {
  return (await all(feed.read({ last }))).map(({ position }) => ({ prefix, from: position }));
}

const feedPosition: Kind<FeedPosition> = {
  name: "a feed's position",
  whenLost: 'fails',
  codes: ['HISTORY_CHANGED'],
  host,
  async write(client, texts) {
    const feed = await (await streamsOf(client)).feed('orders/');
    await append(client, texts);
    return lastPositions(feed, 'orders/', texts.length);
  },
  async resume(client, { prefix, from }) {
    const feed = await (await streamsOf(client)).feed<string>(prefix);
    return (await all(feed.read({ from }))).flatMap(({ messages }) => messages);
  },
};

/** Each write adds a feed afterwards. Histories of equal length choose the same prefix. */
const latePosition: Kind<FeedPosition> = {
  ...feedPosition,
  name: "a late feed's position",
  codes: ['HISTORY_CHANGED', 'STREAM_NOT_FOUND'],
  foreignCodes: ['WRONG_CLUSTER', 'STREAM_NOT_FOUND'],
  async write(client, texts) {
    await append(client, texts);
    const streams = await streamsOf(client);
    const prefix = path.slice(0, (await read(streams)).length);
    return lastPositions(await streams.feed(prefix), prefix, texts.length);
  },
  async resume(client, saved) {
    const feed = await (await streamsOf(client))[internal].findFeed(saved.prefix);
    if (feed === undefined) throw new LogLogError('STREAM_NOT_FOUND', 'there is no such feed');
    return feedPosition.resume(client, saved);
  },
};

const ifMatch = (expect: string): Record<string, string> => ({
  'if-match': `"${expect}"`,
  'content-type': 'application/json',
});

export const kindsOfStreams: readonly Kind[] = [
  offset("a stream's offset", read),
  offset(
    "a stream's offset over HTTP",
    async (streams, from) => JSON.parse(await overHttp(streams, `?offset=${from}`)) as string[],
  ),
  offset('an offset as `to`', async (streams, to) =>
    (await read(streams)).slice((await messagesOf(streams.read(path, { to }))).length),
  ),
  offset("an offset in a stream's consumer", readAtConsumer),
  offset('an offset in trim', (streams, before) =>
    streams.trim(path, before).then(() => read(streams)),
  ),
  offset('an offset in fork', readAfterFork),
  condition('expect in append', (streams, expect) =>
    streams.append(path, ['decision'], { expect }),
  ),
  condition('expect in appendAll', (streams, expect) =>
    streams.appendAll([
      { path: 'claim', data: ['decision'], expect: null },
      { path, data: ['decision'], expect },
    ]),
  ),
  condition('expect in delete', (streams, expect) => streams.delete(path, { expect })),
  condition('If-Match in POST', (streams, expect) =>
    overHttp(streams, '', { method: 'POST', headers: ifMatch(expect), body: '1' }),
  ),
  condition('If-Match in DELETE', (streams, expect) =>
    overHttp(streams, '', { method: 'DELETE', headers: ifMatch(expect) }),
  ),
  feedPosition,
  latePosition,
];

type Live = (streams: Streams) => Promise<AsyncIterable<Pick<StreamChunk<string>, 'messages'>>>;

const ofStream: Live = async (streams) => streams.read(path, { follow: true });
const ofFeed: Live = async (streams) =>
  (await streams.feed<string>('orders/')).read({ follow: true });

function follower(name: string, live: Live, replica: boolean): Follower {
  return {
    name,
    // A replica that is ahead of its log stops, because it may have the last copy of commands.
    codes: replica ? ['HISTORY_CHANGED', 'DATA_CORRUPT'] : ['HISTORY_CHANGED'],
    host,
    write: (client, texts) => feedPosition.write(client, texts),
    async *follow(client) {
      const streams = await Streams.open(client, { replica });
      for await (const { messages } of await live(streams)) yield* messages;
    },
  };
}

export const followersOfStreams: readonly Follower[] = [
  follower("a stream's follower", ofStream, false),
  follower("a stream's follower with a replica", ofStream, true),
  follower("a feed's follower", ofFeed, false),
  follower("a feed's follower with a replica", ofFeed, true),
];
