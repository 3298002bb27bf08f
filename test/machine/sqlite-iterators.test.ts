/** A query that is still running stops neither a command nor a snapshot. */
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import type { Command, SqliteDatabase } from '../../index.js';
import { Machine } from '../../index.js';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';
import { bufferedRowsMax } from '../../machine/sqlite/sqlite-iterators.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { simulatedSqlite } from './machine-fixture.js';

const skip = await findLibrary().then(
  () => false,
  () => 'no SQLite library is available',
);

const valueOf = (row: unknown): unknown => (row as { v: unknown }).v;

async function started(t: Test) {
  const cluster = await SimulatedCluster.start({ size: 1 });
  t.teardown(() => cluster.close());
  const { clock } = cluster;
  const store = simulatedSqlite(clock, join(await temporaryDirectory(t), 'state'));
  const apply = ({ command, store: database }: Command<SqliteDatabase>): void =>
    void database.exec(command.toString());
  const machine = await clock.run(
    Machine.open(cluster.client(), { name: 'sql', apply, logger: quiet, store }),
  );
  await clock.run(machine.submit('CREATE TABLE t (v); INSERT INTO t VALUES (1), (2), (3)'));
  return { clock, machine };
}

for (const action of ['command', 'snapshot', 'close'] as const)
  t.test(`a loop gets the rows of its start across a ${action}`, { skip }, async (t) => {
    const { clock, machine } = await started(t);
    const actions = {
      command: () => machine.submit('DELETE FROM t; INSERT INTO t VALUES (9)'),
      snapshot: () => machine.snapshot(),
      close: () => machine.close(),
    };
    const unread = machine.store.prepare('SELECT v FROM t').iterate();
    const values = [];
    for (const row of machine.store.prepare('SELECT v FROM t').iterate()) {
      values.push(valueOf(row));
      await clock.run<unknown>(actions[action]());
    }
    t.same(values, [1, 2, 3]);
    t.same([...unread].map(valueOf), [1, 2, 3]);
    await clock.run(machine.close());
  });

t.test('an endless query fails its reader, and not the machine', { skip }, async (t) => {
  const { clock, machine } = await started(t);
  const endless =
    'WITH RECURSIVE n (v) AS (SELECT 1 UNION ALL SELECT v + 1 FROM n) SELECT v FROM n';
  const rows = machine.store.prepare(endless).iterate();
  await clock.run(machine.submit('DELETE FROM t'));
  t.throws(() => [...rows], { code: 'RESOURCE_EXHAUSTED', limit: bufferedRowsMax });
  await clock.run(machine.close());
});
