/** What version 7 of the streams overwrites for an erasure, and what it must leave. */
import { createHash } from 'node:crypto';
import t from 'tap';
import { chunkPrefix } from '../../streams/state/chunks.js';
import { readBytes } from '../../streams/state/stream-page.js';
import { offsetToken, streamAt } from '../../streams/state/stream-record.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { LocalStreams } from './local-streams.js';
import { paths } from './random-commands.js';

const contentType = 'text/plain';

function blank(streams: LocalStreams, path: string, forks: readonly string[] = []): string {
  const prefix = chunkPrefix(streamAt(streams.store, path)?.id ?? 0);
  const chunks = streams.keys.flatMap((key) =>
    key.startsWith(prefix) ? Number(key.slice(prefix.length)) : [],
  );
  return streams.apply({ op: 'blank', path, forks, chunks }).reply.code;
}

function tokenOf({ store }: LocalStreams, path: string, position: number): string {
  return offsetToken({ id: streamAt(store, path)?.id ?? 0 }, { position });
}

function trim(streams: LocalStreams, path: string, position: number): void {
  streams.apply({
    op: 'append',
    path,
    closes: false,
    trimBefore: tokenOf(streams, path, position),
  });
}

function fork(streams: LocalStreams, source: string, path: string, cut: number): void {
  streams.apply({
    op: 'create',
    path,
    source,
    anchor: tokenOf(streams, source, cut),
    isClosed: false,
  });
}

function contentOf({ store, data }: LocalStreams, path: string): string | undefined {
  const stream = streamAt(store, path);
  return stream?.isGone === false
    ? readBytes(data, stream, stream.start, stream.tail).toString('latin1')
    : undefined;
}

const has = ({ store }: LocalStreams, text: string): boolean =>
  [...store.copy()].some((record) => record.includes(text));

async function withText(version: number): Promise<LocalStreams> {
  const streams = await LocalStreams.open(version);
  streams.apply({ op: 'feed', prefix: '', exists: true });
  streams.apply({ op: 'create', path: 'a', contentType, isClosed: false }, '<1><2><3><4>');
  return streams;
}

t.test('a divided append leaves its chunk and the feed, from version 7 on', async (t) => {
  for (const version of [6, 7]) {
    const streams = await withText(version);
    trim(streams, 'a', 6);
    blank(streams, 'a');
    t.ok(has(streams, '<2>'));
    streams.apply({ op: 'purge', keys: streams.keys });
    t.equal(has(streams, '<2>'), version === 6);
    streams.apply({ op: 'append', path: 'a', contentType, closes: false }, '<5>');
    t.equal(contentOf(streams, 'a'), '<3><4><5>');
  }
});

t.test('exactly what the forks of forks read stays, and all must be named', async (t) => {
  const streams = await withText(7);
  streams.apply({ op: 'feed', prefix: '', exists: false });
  fork(streams, 'a', 'b', 9);
  fork(streams, 'b', 'c', 3);
  trim(streams, 'b', 6);
  trim(streams, 'a', 12);
  for (const forks of [[], ['b'], ['c'], ['b', 'b']])
    t.equal(blank(streams, 'a', forks), 'STREAM_CONFLICT');
  t.equal(blank(streams, 'a', ['b', 'c']), 'DONE');
  t.same(
    ['<1>', '<2>', '<3>', '<4>'].filter((text) => has(streams, text)),
    ['<1>', '<3>'],
  );
  t.same([contentOf(streams, 'b'), contentOf(streams, 'c')], ['<3>', '<1>']);
});

/** A different digest needs a new machine version. */
const expected = '06c18a33657a7a57d6fd84ea67c1992ce4fa8caac2243c8579b009f5ec61ad20';

t.test('blanking changes no readable byte, and produces the store of 0.14.0', async (t) => {
  const streams = await LocalStreams.open(7);
  const step = streams.churn(diceOf(seededRandom(1)));
  const hash = createHash('sha256');
  const contents = () => JSON.stringify(paths.map((path) => contentOf(streams, path)));
  const digest = () =>
    createHash('sha256')
      .update(Buffer.concat([...streams.store.copy()]))
      .digest('hex');
  streams.apply({ op: 'feed', prefix: '', exists: true });
  let [changedStores, changedContents] = [0, 0];
  for (let count = 1; count <= 1500; count += 1) {
    step();
    if (count % 20 !== 0) continue;
    const [content, stored] = [contents(), digest()];
    for (const path of paths) blank(streams, path, paths);
    streams.apply({ op: 'purge', keys: streams.keys });
    changedContents += Number(contents() !== content);
    changedStores += Number(digest() !== stored);
    hash.update(digest());
  }
  t.equal(changedContents, 0);
  t.ok(changedStores > 0);
  t.equal(hash.digest('hex'), expected);
});
