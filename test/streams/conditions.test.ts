/** No condition is ever ignored: a call or request enforces it, or refuses it, and then changes nothing. */
import t from 'tap';
import { open } from '../../index.js';
import type { LogLogError } from '../../proto/errors.js';

const loglog = await open({ temporary: true, handleSignals: false, authorize: () => true });
t.teardown(() => loglog.close());
const { client, streams, keys, locks } = loglog;

/** A new stream with two appends. `stale` is the offset between them. */
interface Subject {
  readonly path: string;
  readonly stale: string;
  readonly tail: string;
}

let count = 0;
async function subject(): Promise<Subject> {
  const path = `s/${(count += 1)}`;
  const { nextOffset: stale } = await streams.create(path, { content: [1] });
  return { path, stale, tail: (await streams.append(path, [2])).nextOffset };
}

const stateOf = async ({ path }: Subject) => [
  await streams.inspect(path),
  await streams.inspect(`${path}/new`),
  await keys.get(path),
  (await client.end()).end,
];

const outcomeOf = async (call: () => unknown): Promise<string> => {
  try {
    await call();
    return 'done';
  } catch (error) {
    return (error as LogLogError).code;
  }
};

type Call = (subject: Subject, options: never) => unknown;

const ofStreams: Record<string, Call> = {
  append: ({ path }, options) => streams.append(path, [3], options),
  appendAll: ({ path }, options: object) => streams.appendAll([{ path, data: [3], ...options }]),
  pipe: ({ path }, options) => streams.pipe(path, [[3]], options),
  'an empty pipe': ({ path }, options: object) =>
    streams.pipe(path, [], { close: false, ...options }),
  trim: ({ path }, options) => streams.trim(path, 'end', options),
  closeStream: ({ path }, options) => streams.closeStream(path, options),
  delete: ({ path }, options) => streams.delete(path, options),
};

const ofOthers: Record<string, Call> = {
  'client.append': (_, options) => client.append('a', options),
  'client.fence': (_, options) => client.fence('a', options),
  'keys.set': ({ path }, options) => keys.set(path, 1, options),
  'keys.delete': ({ path }, options) => keys.delete(path, options),
};

/** For the calls whose types have no such parameter. */
const loose = (owner: object) =>
  owner as Record<'save' | 'remove' | 'appendAll', (...args: unknown[]) => unknown>;
const nothing = (): void => {};
const feed = await streams.feed('other/');

const unconditional: Record<string, Call> = {
  create: ({ path }, options) => streams.create(`${path}/new`, options),
  fork: ({ path }, options) => streams.fork(path, `${path}/new`, options),
  update: ({ path }, options) => streams.update(path, () => [3], options),
  'appendAll as a whole': ({ path }, options) =>
    loose(streams).appendAll([{ path, data: [3] }], options),
  'consumer.save': ({ path }, options) => loose(streams.consumer(path, 'c')).save('end', options),
  'consumer.remove': ({ path }, options) => loose(streams.consumer(path, 'c')).remove(options),
  'feed.remove': (_, options) => loose(feed).remove(options),
  'groups.retry': (_, options) => streams.groups.retry('g', options),
  'groups.discard': ({ path }, options: object) =>
    streams.groups.discard('g', { path, ...options }),
  'groups.delete': (_, options) => streams.groups.delete('g', options),
  schedule: (_, options) => streams.schedule('s', '0 0 * * *', nothing, options),
  'client.writer': (_, options) => client.writer(options),
  'writer.write': (_, options) => client.writer().write('a', options),
  'client.trim': (_, options) => client.trim(0, options),
  'cursor.save': (_, options) => client.cursor('c').save(0, options),
  'cursor.remove': (_, options) => client.cursor('c').remove(options),
  'logs.delete': (_, options) => client.logs.delete('l', options),
  'keys.increment': ({ path }, options) => keys.increment(path, options),
  'keys.update': ({ path }, options) => keys.update(path, () => 1, options),
  'locks.request': ({ path }, options) => locks.request(path, options, nothing),
};

t.test('a call refuses an undefined, misspelt or misplaced condition', async (t) => {
  const given = await subject();
  const before = await stateOf(given);
  for (const [name, call] of Object.entries({ ...ofStreams, ...ofOthers, ...unconditional })) {
    const names = ['ifMatch', 'version', 'expectedVersion', 'expected'];
    if (name in unconditional) names.push('expect');
    const mistakes = [{ expect: undefined }, ...names.map((each) => ({ [each]: given.tail }))];
    const outcomes: string[] = [];
    for (const options of mistakes)
      outcomes.push(await outcomeOf(() => call(given, options as never)));
    t.same(new Set(outcomes), new Set(['INVALID_ARGUMENT']), name);
  }
  const { path, tail } = given;
  const others: [() => Promise<unknown>, RegExp][] = [
    [() => client.append('a', { token: undefined as never }), /token of append is undefined/],
    [() => streams.append(path, [3], { sequence: undefined as never }), /is undefined/],
    [() => streams.delete(path, tail as never), /must be an object/],
    [() => streams.append(`${path}/new`, '{"a":1}', { expect: null }), /call create\(/],
  ];
  for (const [call, message] of others)
    await t.rejects(call, { code: 'INVALID_ARGUMENT', message });
  t.same(await stateOf(given), before);
});

t.test('a change of a stream enforces expect', async (t) => {
  for (const [name, call] of Object.entries(ofStreams))
    for (const kind of ['open', 'fork', 'closed']) {
      if (kind === 'closed' && ['append', 'appendAll', 'pipe'].includes(name)) continue;
      let given = await subject();
      if (kind === 'closed') await streams.closeStream(given.path);
      if (kind === 'fork') {
        const path = `${given.path}/fork`;
        given = { ...given, path, tail: (await streams.fork(given.path, path)).nextOffset };
      }
      const attempt = (expect: string) => outcomeOf(() => call(given, { expect } as never));
      const before = await stateOf(given);
      t.same(
        [await attempt(given.stale), await stateOf(given), await attempt(given.tail)],
        ['CONDITION_FAILED', before, 'done'],
        `${name}, ${kind}`,
      );
    }
});

t.test('a conditional delete spares a later stream at the same path', async (t) => {
  const { path, tail: expect } = await subject();
  t.equal(await streams.delete(path, { expect }), true);
  await t.rejects(streams.delete(path, { expect }), { code: 'STREAM_NOT_FOUND' });
  await streams.create(path, { content: [1, 2] });
  await t.rejects(streams.delete(path, { expect }), { code: 'CONDITION_FAILED' });
});

const date = 'Thu, 01 Jan 2015 00:00:00 GMT';
const producer = { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': '0' };
const requests = ['PUT', 'POST', 'DELETE', 'HEAD', 'GET', 'GET ?offset=-1&live=sse'];

/** The status of each of `requests`. STALE and TAIL stand for the offsets. */
const statuses: [Record<string, string>, number[]][] = [
  [{}, [200, 204, 204, 200, 200, 200]],
  [{ 'if-match': '"STALE"' }, [400, 412, 412, 412, 412, 400]],
  [{ 'if-match': '"TAIL"' }, [400, 204, 204, 200, 200, 400]],
  [{ 'if-match': '*' }, [400, 204, 204, 200, 200, 200]],
  [{ 'if-match': 'W/"TAIL"' }, [400, 400, 400, 412, 412, 400]],
  [{ 'if-match': '"STALE", "TAIL"' }, [400, 400, 400, 200, 200, 400]],
  [{ 'if-match': '' }, [400, 400, 400, 412, 412, 400]],
  [{ 'if-none-match': '*' }, [412, 400, 400, 304, 304, 400]],
  [{ 'if-none-match': '"STALE"' }, [400, 400, 400, 200, 200, 200]],
  [{ 'if-match': '"STALE"', 'if-none-match': '*' }, [400, 400, 400, 412, 412, 400]],
  [{ 'if-unmodified-since': date }, [400, 400, 400, 400, 400, 400]],
  [{ 'if-modified-since': date }, [400, 400, 400, 200, 200, 200]],
  [{ 'if-range': '"STALE"', range: 'bytes=0-1' }, [400, 400, 400, 200, 200, 200]],
  [{ 'stream-seq': '1' }, [400, 204, 400, 400, 400, 400]],
  [{ 'stream-trim-before': 'STALE' }, [400, 204, 400, 400, 400, 400]],
  [producer, [400, 200, 400, 400, 400, 400]],
];

async function send(method: string, target: string, given: object): Promise<Response> {
  const headers = { 'content-type': 'application/json', ...given };
  const body = method === 'POST' ? '3' : null;
  const response = await streams.fetch(
    new Request(`http://localhost/v1/stream/${target}`, { method, headers, body }),
  );
  await response.body?.cancel();
  return response;
}

t.test('a request enforces or refuses each conditional header', async (t) => {
  for (const [headers, wanted] of statuses) {
    const found: number[] = [];
    for (const request of requests) {
      const [method = '', query = ''] = request.split(' ');
      const given = await subject();
      const before = await stateOf(given);
      const text = JSON.stringify(headers).replace('STALE', given.stale);
      const sent = JSON.parse(text.replace('TAIL', given.tail)) as object;
      const { status } = await send(method, given.path + query, sent);
      found.push(status);
      if (status >= 400) t.same(await stateOf(given), before, `${request} changes nothing`);
    }
    t.same(found, wanted, JSON.stringify(headers));
  }
});

t.test('conditions on missing streams, listings and the ETag of a read', async (t) => {
  const { path, tail } = await subject();
  const etag = (await send('GET', path, {})).headers.get('etag');
  const cases: [string, string, object, number][] = [
    ['PUT', `${path}/new`, { 'if-none-match': '*' }, 201],
    ['DELETE', 'missing', { 'if-match': `"${tail}"` }, 404],
    ['GET', '?prefix=none', { 'if-match': `"${tail}"` }, 412],
    ['GET', path, { 'if-match': etag }, 200],
    ['POST', path, {}, 204],
    ['GET', path, { 'if-match': etag }, 412],
  ];
  for (const [method, target, headers, status] of cases)
    t.equal((await send(method, target, headers)).status, status, `${method} ${target}`);
});
