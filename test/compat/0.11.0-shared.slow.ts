/** The last release and the current code on one data directory of that release, each as its owner. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import type { Keys } from '../../index.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { all } from '../streams/simulated-streams.js';
import type { Release } from './releases.js';
import { buildLastRelease, buildRelease, current } from './releases.js';
import { takeTurns } from './shared-directory.js';

const previous = await buildLastRelease(t);

// Each test waits for the leases of the processes that it kills.
t.jobs = 2;
t.test('handovers and kills keep every write once, if the last release starts', (t) =>
  takeTurns(t, previous, previous, current),
);
t.test(
  'handovers and kills keep every write once, if the current code starts',
  { skip: atQuickSize },
  (t) => takeTurns(t, previous, current, previous),
);

t.test(
  'saved indexes open in both releases, and are not used after 0.9.1 has written',
  async (t) => {
    const withoutIndex = await buildRelease(t, '0.9.1');
    const directory = await temporaryDirectory(t);
    const model = new Map<string, unknown>();
    const turn = async ({ library }: Release, change: (keys: Keys) => Promise<unknown>) => {
      await using loglog = await library.open({ directory, handleSignals: false });
      const entries = await all(loglog.keys.list());
      const isEqual = entries.every(({ key, value }) => model.get(key) === value);
      t.same([entries.length, isEqual], [model.size, true]);
      await change(loglog.keys);
    };
    const set = (keys: Keys, key: string, value: number) => (
      model.set(key, value),
      keys.set(key, value)
    );
    await turn(withoutIndex, (keys) =>
      Promise.all(Array.from({ length: 10_000 }, (_, at) => set(keys, `k${at}`, at))),
    );
    for (const [index, release] of [previous, current, previous, current].entries())
      await turn(release, (keys) => set(keys, 'k1', -1 - index));
    t.ok(existsSync(join(directory, 'jobs', 'index')));
    await turn(withoutIndex, (keys) => {
      model.delete('k2');
      return Promise.all([keys.delete('k2'), set(keys, 'k3', -3), set(keys, 'new', 0)]);
    });
    await turn(current, async () => {});
  },
);
