/** The version at which a machine starts. */
import t from 'tap';
import type { MachineOptions } from '../../index.js';
import { counters } from './machine-fixture.js';

/** Version 1 counted dollars. This code has no branch for it. */
const inCents: Partial<MachineOptions<number>> = {
  version: 2,
  migrate: ({ store }) => store.set('sum', (store.get<number>('sum') ?? 0) * 100),
};

t.test('a new machine has its version before its first command, on every replica', async (t) => {
  const { run, open } = await counters();
  const [a, b] = await Promise.all([open('a', inCents), open('b', inCents)]);
  t.equal(await run(a.submit('400')), 400);
  await run(a.upgrade());
  await run(b.barrier());
  for (const machine of [a, b, await open('c', inCents)])
    t.same([machine.version, machine.store.get('sum')], [2, 400]);
});

t.test('each migration runs, also if earlier code has opened the machine', async (t) => {
  const { run, open } = await counters();
  await run((await open('a')).close());
  const migrated: number[] = [];
  const machine = await open('a', { version: 3, migrate: ({ version }) => migrated.push(version) });
  t.same([machine.version, migrated], [3, [2, 3]]);
});

t.test('snapshots without a command leave a machine new, in any store', async (t) => {
  for (const replica of ['same', 'empty']) {
    const { run, open } = await counters();
    for (const name of ['same', 'same', 'second']) {
      const unused = await open(name);
      await run(unused.snapshot());
      await run(unused.close());
    }
    const machine = await open(replica, inCents);
    await run(machine.submit('400'));
    await run(machine.upgrade());
    t.equal(machine.store.get('sum'), 400, replica);
  }
});

for (const isSnapshot of [false, true])
  t.test(
    `an empty state after ${isSnapshot ? 'a snapshot' : 'a command'} is not new`,
    async (t) => {
      const { run, open } = await counters();
      const old = await open('old', { apply: () => 0 });
      await run(old.submit('nothing'));
      if (isSnapshot) await run(old.snapshot());
      const deployed = await open('new', { ...inCents, apply: () => 0 });
      t.equal(deployed.version, 1);
      await t.resolves(run(old.submit('still running')));
    },
  );
