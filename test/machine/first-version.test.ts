import t from 'tap';
import { Machine, open } from '../../index.js';
import { recordedWarnings } from '../support/recorded-warnings.js';

t.test('a command to a new machine that was not upgraded is reported once', async (t) => {
  const { logger, warnings } = recordedWarnings();
  await using loglog = await open({ temporary: true, logger });
  const runs = [
    ['new', 2],
    ['upgraded', 2],
    ['deployed', 1],
    ['deployed', 2],
  ] as const;
  for (const [name, version] of runs) {
    await using machine = await Machine.open(loglog.client, {
      name,
      version,
      migrate() {},
      apply: ({ store }) => store.set('a', 1),
    });
    if (name === 'upgraded') await machine.upgrade();
    await Promise.all([machine.submit('a'), machine.submit('b')]);
  }
  t.same(warnings(/starts at version 1/), [{ machine: 'new', version: 2 }]);
});
