/** What the result of `authorize` permits. */
import { once } from 'node:events';
import t from 'tap';
import type { Permission, Streams, StreamsOptions } from '../../index.js';
import { request, simulated, text, textOf } from './simulated-streams.js';

const falsy = [false, undefined, null, 0, '', NaN] as Permission[];

t.test(
  'every falsy result denies every action',
  simulated(async (t, { open }) => {
    let result: Permission | Promise<Permission> = false;
    const streams = await open({ authorize: () => result });
    await streams.create('a', text);
    await streams.append('a', 'kept');
    const write = { headers: { 'content-type': 'text/plain' }, body: 'x' };
    const requests: [string, RequestInit][] = [
      ['a', { method: 'GET' }],
      ['a', { method: 'HEAD' }],
      ['a', { method: 'POST', ...write }],
      ['b', { method: 'PUT', ...write }],
      ['?prefix=', { method: 'GET' }],
      ['a', { method: 'DELETE' }],
    ];
    for (result of [...falsy, Promise.resolve(falsy[1] as Permission)]) {
      const statuses = new Set<number>();
      for (const [path, init] of requests)
        statuses.add((await request(streams, path, init)).status);
      t.same([...statuses], [403]);
    }
    t.equal(await textOf(streams.read('a')), 'kept');
  }),
);

t.test(
  'a falsy result hides another spelling from a listing, and ends a live reader',
  simulated(async (t, { open, pause }) => {
    const allowed = new Map<string, Permission>([
      ['u/a%40b/', true],
      ['u/a@b/1', true],
    ]);
    const streams = await open({ authorize: ({ path }) => allowed.get(path) as Permission });
    await streams.create('u/a@b/1', text);
    const listing = await request(streams, `?prefix=${encodeURIComponent('u/a%40b/')}`);
    t.strictSame(await listing.json(), { streams: [] });

    const events = await request(streams, 'u/a@b/1?offset=-1&live=sse');
    const received = events.text();
    allowed.clear();
    await pause(5000);
    await streams.append('u/a@b/1', 'secret', { close: true });
    t.notMatch(await received, /secret/);
  }),
);

t.test(
  'a production process warns once if it serves streams without authorize',
  simulated(async (t, { open }) => {
    const { env } = process;
    t.teardown(() => void (process.env = env));
    const mount = (streams: Streams) => [streams.handler(), streams.handler()];
    const fetchTwice = async (streams: Streams) => [
      await request(streams, 'a'),
      await request(streams, 'a'),
    ];
    const warnings = async (use: (streams: Streams) => unknown, options: StreamsOptions = {}) => {
      const logged: string[] = [];
      const warn = (_fields: object, message: string) => void logged.push(message);
      const logger = { debug() {}, info() {}, warn, error: warn };
      await use(await open({ ...options, logger }));
      return logged.map((message) => message.split(';')[0]);
    };
    process.env = { ...env, NODE_ENV: 'development' };
    t.same(await warnings(mount), []);
    process.env = { ...env, NODE_ENV: 'production' };
    t.same(await warnings(mount), ['HTTP streams allow every request']);
    t.same(await warnings(fetchTwice), ['HTTP streams allow every request']);
    t.same(await warnings(mount, { authorize: () => true }), []);
    t.same(await warnings((streams) => streams.create('b', text)), [], 'not without HTTP');

    const emitted = once(process, 'warning');
    mount(await open());
    t.match(
      await emitted,
      [{ name: 'LogLogWarning', message: /pass authorize/ }],
      'without a logger',
    );
  }),
);
