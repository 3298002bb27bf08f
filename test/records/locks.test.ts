/** The API of locks. Their leases are tested in the simulator. */
import t from 'tap';
import { deferred } from '../../common/call-scope.js';
import { open } from '../../index.js';

const { locks, close } = await open({ temporary: true });
t.teardown(close);

t.test('requests run one at a time, in order, with increasing fences', async (t) => {
  const steps: string[] = [];
  const fences = await Promise.all(
    ['a', 'b', 'c'].map((who) =>
      locks.request('order', async ({ fence }) => {
        steps.push(`${who} in`);
        await locks.request(`other ${who}`, () => {});
        steps.push(`${who} out`);
        return fence;
      }),
    ),
  );
  t.same(steps, ['a in', 'a out', 'b in', 'b out', 'c in', 'c out']);
  t.same(
    fences,
    [...new Set(fences)].toSorted((a, b) => a - b),
  );
});

t.test('a callback that throws releases the lock', async (t) => {
  await t.rejects(
    locks.request('thrown', () => Promise.reject(new Error('failed'))),
    { message: 'failed' },
  );
  t.match(await locks.request('thrown', { ifAvailable: true }, (lock) => lock), { name: 'thrown' });
});

t.test(
  'a waiter that gives up leaves the queue, and its signal does not affect a holder',
  async (t) => {
    const [held, done] = [deferred<AbortSignal>(), deferred<void>()];
    const controller = new AbortController();
    const { signal } = controller;
    const holder = locks.request(
      'busy',
      { signal },
      (lock) => (held.resolve(lock.signal), done.promise),
    );
    const holderSignal = await held.promise;
    const cancelled = locks.request('busy', { signal }, () => t.fail('it has given up'));
    const next = locks.request('busy', () => 'next');
    t.equal(await locks.request('busy', { ifAvailable: true }, (lock) => lock), null);
    controller.abort();
    await t.rejects(cancelled, { code: 'CANCELLED' });
    await t.rejects(
      locks.request('free', { signal }, () => {}),
      { code: 'CANCELLED' },
    );
    t.notOk(holderSignal.aborted);
    done.resolve();
    t.same(await Promise.all([holder, next]), [undefined, 'next']);
  },
);

t.test('the forms of the Web Locks API are accepted', async (t) => {
  for (const options of [undefined, { mode: 'exclusive' } as const])
    t.has(await locks.request('web', options, (lock) => lock), { name: 'web', mode: 'exclusive' });
  const cause = new Error('the reason');
  const request = locks.request('web', { signal: AbortSignal.abort(cause) }, () => {});
  t.equal(await request.catch((error: Error) => error.cause), cause);
});

t.test('invalid requests are refused', async (t) => {
  const request = locks.request.bind(locks) as (...given: unknown[]) => Promise<unknown>;
  const run = (): void => {};
  for (const [given, message] of [
    [['', run], /name of a lock/],
    [[5, run], /name of a lock/],
    [['x'.repeat(1025), run], /1024 bytes/],
    [['name'], /must be a function/],
    [['name', { mode: 'shared' }, run], /'exclusive'/],
    [['name', { leaseMs: 10 }, run], /from 1000/],
  ] as const)
    await t.rejects(request(...given), { code: 'INVALID_ARGUMENT', message });
});

t.test('closing aborts the holder and rejects the waiters', async (t) => {
  const own = await open({ temporary: true });
  const held = deferred<void>();
  const holder = own.locks.request('name', ({ signal }) => {
    held.resolve();
    return new Promise((resolve) => signal.addEventListener('abort', () => resolve(signal.reason)));
  });
  await held.promise;
  const rejected = t.rejects(
    own.locks.request('name', () => {}),
    { code: 'CLOSED' },
  );
  await own.close();
  t.match(await holder, { code: 'CLOSED' });
  await rejected;
});
