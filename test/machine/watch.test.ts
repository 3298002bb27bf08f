/** Change notifications. */
import t from 'tap';
import type { Command } from '../../index.js';
import { changedKeysMax } from '../../machine/watches.js';
import { counters } from './machine-fixture.js';

/** Sets each key that is absent, and deletes the others. */
function apply({ command, store }: Command): number {
  for (const key of command.toString().split(' ')) {
    if (key === 'throw') throw new Error('failed');
    if (store.has(key)) store.delete(key);
    else store.set(key, true);
  }
  return store.size;
}

t.test('a watch reports the keys under its prefix that any replica has changed', async (t) => {
  const { open, run } = await counters();
  const [a, b] = [await open('a', { apply }), await open('b', { apply })];
  const changes = b.watch({ prefix: 'x/' });
  const next = async () => (await changes.next()).value;
  t.strictSame(await next(), { keys: undefined });
  const waiting = next();
  for (const command of ['y/1', 'x/1 y/2', 'x/2', 'x/1', 'x/2']) await run(a.submit(command));
  await run(b.barrier());
  t.same([await waiting, await next()], [{ keys: ['x/1'] }, { keys: ['x/2', 'x/1'] }]);
  await run(b.submit(Array.from({ length: changedKeysMax + 1 }, (_, i) => `x/${i}`).join(' ')));
  t.strictSame(await next(), { keys: undefined });
});

t.test('a watch ends with its signal or machine, and throws if the machine stops', async (t) => {
  const { open, run } = await counters();
  const [a, b] = [await open('a', { apply }), await open('b', { apply })];
  const abort = new AbortController();
  const [aborted, closed, stopped] = [b.watch({ signal: abort.signal }), a.watch(), b.watch()].map(
    async (changes) => {
      await changes.next();
      return changes.next().catch((error: unknown) => error);
    },
  );
  await run(a.close());
  abort.abort();
  t.has([await aborted, await closed], [{ done: true }, { done: true }]);
  await t.rejects(run(b.submit('x throw')));
  t.has(await stopped, { code: 'MACHINE_STOPPED' });
});
