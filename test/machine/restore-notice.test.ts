/** A restore appends a command for the built-in streams, which it recognizes only by their name. */
import t from 'tap';
import { restoredRecord } from '../../proto/machine-entries.js';
import { appendRecord } from '../support/machine-log.js';
import { counters } from './machine-fixture.js';

t.test("an application's machine with that name does not apply it", async (t) => {
  const { cluster, run, open } = await counters();
  t.teardown(() => cluster.close());
  const machine = await open('a', { name: 'streams' });
  await run(machine.submit('1'));
  await run(appendRecord(cluster.client(), restoredRecord(7, 0)));
  t.equal(await run(machine.submit('2')), 3);
});
