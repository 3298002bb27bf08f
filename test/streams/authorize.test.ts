/** What `authorize` is asked, and what its result permits. */
import t from 'tap';
import type { Permission, StreamAccess } from '../../index.js';
import { Streams } from '../../index.js';
import { listedMax } from '../../streams/state/stream-limits.js';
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
  'streams without a rule cannot be served',
  simulated(async (t, { cluster }) => {
    const streams = await Streams.open(cluster.client('gateway'));
    const error = { code: 'CONFIG_INVALID', message: /pass authorize .*authorize: \(\) => true/ };
    t.throws(() => streams.handler(), error);
    await t.rejects(request(streams, 'a'), error);
  }),
);

t.test(
  'a fork needs read on its source',
  simulated(async (t, { open }) => {
    const streams = await open({ authorize: ({ path }) => path.startsWith('users/bob/') });
    for (const path of ['users/ada/diary', 'users/bob/diary'])
      await streams.create(path, { ...text, content: path });
    const fork = (source: string) =>
      request(streams, 'users/bob/copy', {
        method: 'PUT',
        headers: { 'stream-forked-from': `/v1/stream/${source}` },
      });
    for (const source of ['users/ada/diary', 'users/ada/none', 'users/bob/../ada/diary']) {
      const response = await fork(source);
      t.equal(response.status, 403, source);
      t.match(await response.text(), /action 'read'.* source of a fork/);
    }
    t.equal(await streams.inspect('users/bob/copy'), undefined);
    t.equal((await fork('users/bob/diary')).status, 201);
  }),
);

t.test(
  'a request needs the action of each of its effects',
  simulated(async (t, { open }) => {
    let withheld: StreamAccess['action'] | undefined;
    const streams = await open({ authorize: ({ action }) => action !== withheld });
    const { nextOffset } = await streams.create('a', { ...text, content: 'kept' });
    const type = { 'content-type': 'text/plain' };
    const trim = { 'stream-trim-before': nextOffset };
    const close = { 'stream-closed': 'TRUE' };
    const cases: [StreamAccess['action'][], string, RequestInit][] = [
      [['append', 'delete'], 'a', { method: 'POST', headers: trim }],
      [['append', 'delete'], 'a', { method: 'POST', headers: { ...type, ...trim }, body: 'x' }],
      [['append', 'create'], 'a', { method: 'POST', headers: { ...type, ...close }, body: 'x' }],
      [['append', 'create'], 'a', { method: 'POST', headers: close }],
      [['create', 'append'], 'b', { method: 'PUT', headers: type, body: 'x' }],
    ];
    for (const [actions, path, init] of cases)
      for (withheld of actions) t.equal((await request(streams, path, init)).status, 403, withheld);
    t.equal(await textOf(streams.read('a')), 'kept');
    t.equal((await streams.inspect('a'))?.closed, false);
    t.equal(await streams.inspect('b'), undefined);

    for (const [actions, path, init] of cases) {
      withheld = actions.includes('delete') ? 'create' : 'delete';
      t.ok((await request(streams, path, init)).ok, 'and no other action');
    }
  }),
);

t.test(
  'a listing names only the streams that the rule allows, also in its cursor',
  simulated(async (t, { open }) => {
    const streams = await open({
      authorize: ({ action, path }) =>
        path.split('/')[1] === 'bob' || (action === 'read' && path === 'users/bobby/shared'),
    });
    const hidden = Array.from({ length: 2 * listedMax }, (_, i) => `users/bob-${i}`);
    const visible = ['users/bob', 'users/bob/a', 'users/bobby/shared'];
    await Promise.all([...hidden, ...visible].map((path) => streams.create(path, text)));
    const listed: string[] = [];
    for (let query: string | undefined = ''; query !== undefined;) {
      const body = await (await request(streams, `?prefix=users/bob${query}`)).text();
      t.notMatch(body, 'bob-');
      const page = JSON.parse(body) as { streams: { path: string }[]; after?: string };
      listed.push(...page.streams.map(({ path }) => path));
      query = page.after && `&after=${page.after}`;
    }
    t.same(listed, visible);
  }),
);
