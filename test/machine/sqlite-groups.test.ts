/** Commands that arrive together share a SQLite transaction, and have the same outcomes as commands that arrive alone. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import type { Command, LogLogError, SqliteDatabase } from '../../index.js';
import { Machine } from '../../index.js';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { simulatedSqlite } from './machine-fixture.js';

const skip = await findLibrary().then(
  () => false,
  () => 'no SQLite library is available',
);

type Apply = (command: Command<SqliteDatabase>) => unknown;

interface TagStore {
  run(sql: TemplateStringsArray): unknown;
}

/** Commands are SQL. With the prefix `try`, errors are caught and recorded. */
const applySql: Apply = ({ command, store }) => {
  const sql = command.toString();
  if (!sql.startsWith('try ')) return void store.exec(sql);
  try {
    return store.prepare(sql.slice('try '.length)).run();
  } catch {
    return void store.exec("INSERT INTO t VALUES ('caught')");
  }
};

const insert = (value: number): string => `INSERT INTO t VALUES (${value})`;
const inserts = (count: number): string[] => Array.from({ length: count }, (_, at) => insert(at));

const valuesIn = (database: SqliteDatabase, table = 't'): unknown[] =>
  database
    .prepare(`SELECT v FROM ${table} ORDER BY rowid`)
    .all()
    .map((row) => (row as { v: unknown }).v);

async function started(t: Test, apply = applySql, schema = '') {
  const cluster = await SimulatedCluster.start();
  const { clock } = cluster;
  const directory = await temporaryDirectory(t);
  const commits: number[] = [];
  const open = (name: string, applyCommand: Apply) =>
    clock.run(
      Machine.open(cluster.client(name), {
        name: 'sql',
        apply: applyCommand,
        logger: quiet,
        async store(owner) {
          const store = await simulatedSqlite(clock, join(directory, name))(owner);
          const exec = store.state.exec.bind(store.state);
          store.state.exec = (sql) => (sql === 'COMMIT' && commits.push(store.applied), exec(sql));
          return store;
        },
      }),
    );
  const path = join(directory, 'first');
  // A rebuild replaces the connection, so the commits are counted from the second start on.
  const first = await open('first', applySql);
  await clock.run(first.submit(`CREATE TABLE t (v UNIQUE); ${schema}`).then(() => first.close()));
  const machine = await open('first', apply);
  commits.length = 0;
  const submitAll = (commands: string[]) =>
    Promise.all(commands.map((command) => machine.submit(command)));
  return { clock, machine, open, path, commits, submitAll };
}

/** Skips each command at which the machine stops. */
async function outcomesOf(t: Test, scenario: Scenario, isTogether: boolean) {
  const { clock, machine } = await started(t, scenario.apply, scenario.schema);
  scenario.prepare?.(machine.store);
  const stops: string[] = [];
  machine.on('stopped', (reason: LogLogError) => {
    stops.push(String(reason.cause));
    void machine.skip(reason.end ?? 0);
  });
  const results: Promise<unknown>[] = [];
  for (const command of scenario.commands) {
    results.push(machine.submit(command).catch(() => 'stopped'));
    if (!isTogether) await clock.pass(1000);
  }
  await clock.pass(5000);
  const outcomes = { stops, values: valuesIn(machine.store) };
  const settled = await clock.run(Promise.all(results));
  await clock.run(machine.close());
  // A stop rejects every command in flight.
  return { ...outcomes, results: stops.length === 0 ? settled : [] };
}

interface Scenario {
  readonly schema?: string;
  readonly prepare?: (database: SqliteDatabase) => void;
  readonly apply?: Apply;
  readonly commands: string[];
  /** The expected rows of `t`, and the number of commands at which the machine stops. */
  readonly values: unknown[];
  readonly stops: number;
}

const deferredChild = 'CREATE TABLE c (v REFERENCES t(v) DEFERRABLE INITIALLY DEFERRED)';
const orphan = `${insert(7)}; INSERT INTO c VALUES (2)`;
const trigger =
  "TRIGGER r BEFORE INSERT ON t WHEN new.v = 9 BEGIN SELECT RAISE(ROLLBACK, 'no'); END";
const around = (...commands: string[]): string[] => [insert(1), ...commands, insert(2)];

const scenarios: Record<string, Scenario> = {
  'a failing command': { commands: around(`${insert(7)}; ${insert(1)}`), values: [1, 2], stops: 1 },
  'a deferred foreign key that a later command satisfies': {
    schema: deferredChild,
    commands: around(orphan),
    values: [1, 2],
    stops: 1,
  },
  'a deferred foreign key that an earlier command of the batch creates': {
    commands: around(deferredChild, orphan),
    values: [1, 2],
    stops: 1,
  },
  'defer_foreign_keys with a violation': {
    schema: 'CREATE TABLE c (v REFERENCES t(v))',
    commands: around(`PRAGMA defer_foreign_keys = ON; ${orphan}`),
    values: [1, 2],
    stops: 1,
  },
  'defer_foreign_keys in an earlier command': {
    schema: 'CREATE TABLE c (v REFERENCES t(v))',
    commands: around('PRAGMA defer_foreign_keys = ON', `INSERT INTO c VALUES (7); ${insert(7)}`),
    values: [1, 2],
    stops: 1,
  },
  'OR ROLLBACK that apply catches': {
    commands: around('try INSERT OR ROLLBACK INTO t VALUES (1)'),
    values: [1, 2],
    stops: 1,
  },
  'OR ABORT that apply catches': {
    commands: around('try INSERT OR ABORT INTO t VALUES (1)'),
    values: [1, 'caught', 2],
    stops: 0,
  },
  'ON CONFLICT ROLLBACK that apply catches': {
    schema: 'CREATE TABLE c (v NOT NULL ON CONFLICT ROLLBACK)',
    commands: around('try INSERT INTO c VALUES (NULL)'),
    values: [1, 2],
    stops: 1,
  },
  'RAISE(ROLLBACK)': {
    schema: `CREATE ${trigger}`,
    commands: around(insert(9)),
    values: [1, 2],
    stops: 1,
  },
  'RAISE(ROLLBACK) in a temporary trigger, which apply catches': {
    prepare: (database) => void database.exec(`CREATE TEMP ${trigger}`),
    commands: around(`try ${insert(9)}`),
    values: [1, 2],
    stops: 1,
  },
  'ROLLBACK through a tag store, where the library has one': {
    apply(given) {
      if (given.command.toString() !== 'undo') return applySql(given);
      const store = given.store as SqliteDatabase & { createTagStore?(): TagStore };
      const tags = store.createTagStore?.();
      return tags && [tags.run`ROLLBACK`, tags.run`BEGIN`].length;
    },
    commands: around('undo'),
    values: [1, 2],
    stops: 0,
  },
  'a command that rolls back and begins again': {
    commands: around(`${insert(7)}; ROLLBACK; BEGIN`),
    values: [1, 2],
    stops: 0,
  },
  'a command that commits, before one that fails': {
    commands: around('/* commits */ end; BEGIN', insert(1)),
    values: [1, 2],
    stops: 1,
  },
  'a savepoint of an earlier command': {
    commands: around('SAVEPOINT s', 'try RELEASE s'),
    values: [1, 'caught', 2],
    stops: 0,
  },
  'last_insert_rowid() and changes()': {
    commands: [
      'INSERT INTO t VALUES (5), (6), (7)',
      'try INSERT INTO t VALUES (10 * last_insert_rowid() + changes())',
    ],
    values: [5, 6, 7, 11],
    stops: 0,
  },
};

for (const [name, scenario] of Object.entries(scenarios)) {
  t.test(`grouping does not change the outcome of ${name}`, { skip }, async (t) => {
    const together = await outcomesOf(t, scenario, true);
    t.strictSame(together, await outcomesOf(t, scenario, false));
    t.strictSame([together.values, together.stops.length], [scenario.values, scenario.stops]);
  });
}

t.test('a command that ignores its rollback is not recorded as applied', { skip }, async (t) => {
  const ignoreErrors: Apply = ({ command, store }) => {
    for (const sql of command.toString().split(';')) {
      try {
        store.exec(sql);
      } catch {
        // The next statement runs anyway.
      }
    }
  };
  const { clock, machine, open } = await started(t, ignoreErrors);
  const stop = { code: 'MACHINE_STOPPED', message: /rolled back the whole command.*UNIQUE/ };
  const command = `${insert(1)}; INSERT OR ROLLBACK INTO t VALUES (1); ${insert(2)}`;
  await t.rejects(clock.run(machine.submit(command)), stop);
  t.same(valuesIn(machine.store), []);
  await clock.run(machine.close());
  await t.rejects(open('first', ignoreErrors), stop, 'a restart stops at it again');
});

for (const [cause, last] of [
  ['a savepoint', 'SAVEPOINT s; RELEASE s'],
  ['a keyword in a literal', "SELECT 'commit'"],
  ['a failure', insert(0)],
] as const) {
  t.test(`${cause} does not repeat the earlier commands of its group`, { skip }, async (t) => {
    const calls: string[] = [];
    const { clock, machine, submitAll } = await started(t, (given) => {
      calls.push(given.command.toString());
      return applySql(given);
    });
    await clock.run(submitAll([...inserts(3), last]).catch(codeOf));
    t.same(calls, [...inserts(3), last, last]);
    t.same(valuesIn(machine.store), [0, 1, 2]);
    await clock.run(machine.close());
  });
}

t.test('commands that all use savepoints run once each', { skip }, async (t) => {
  let calls = 0;
  const { clock, machine, submitAll } = await started(t, (given) => {
    calls += 1;
    return applySql(given);
  });
  await clock.run(submitAll(inserts(3).map((sql) => `SAVEPOINT s; ${sql}; RELEASE s`)));
  t.same([calls, valuesIn(machine.store)], [3, [0, 1, 2]]);
  await clock.run(machine.close());
});

/** Each line of a command is a call of its own. */
const applyLines: Apply = ({ command, store }) => {
  for (const sql of command.toString().split('\n')) store.exec(sql);
};

const ended = { code: 'MACHINE_STOPPED', message: /must not run COMMIT or ROLLBACK/ };

t.test('a command that runs ROLLBACK is neither stored nor recorded', { skip }, async (t) => {
  for (const command of ['ROLLBACK', `${insert(1)}\nROLLBACK\n${insert(2)}`]) {
    const { clock, machine, open } = await started(t, applyLines);
    await t.rejects(clock.run(machine.submit(command)), ended);
    t.same(valuesIn(machine.store), []);
    await clock.run(machine.close());
    await t.rejects(open('first', applyLines), ended, 'a restart stops at it again');
  }
});

t.test('a restart does not repeat a command that has stored its changes', { skip }, async (t) => {
  const add = 'INSERT INTO t SELECT count(*) FROM t';
  for (const command of [`${add}\nCOMMIT`, `ROLLBACK; ${add}`]) {
    const { clock, machine, open } = await started(t, applyLines);
    await t.rejects(clock.run(machine.submit(command)), ended);
    await clock.run(machine.close());
    const restarted = await open('first', applyLines);
    t.same(valuesIn(restarted.store), [0]);
    await clock.run(restarted.close());
  }
});

t.test('commands share a commit, which precedes their results', { skip }, async (t) => {
  const { clock, machine, path, commits } = await started(t);
  const other = new (await findLibrary())(path);
  const visible = inserts(50).map(async (command, value) => {
    await machine.submit(command);
    // This would throw within the machine's transaction.
    machine.store.exec('BEGIN; COMMIT');
    return valuesIn(other).includes(value);
  });
  t.notOk((await clock.run(Promise.all(visible))).includes(false), 'another connection sees each');
  t.ok(commits.length > 0 && commits.length <= 2, `${commits.length} commits`);
  other.close();
  await clock.run(machine.close());
});

t.test("a group waits for the application's own transaction", { skip }, async (t) => {
  const { clock, machine, submitAll } = await started(t);
  machine.store.exec('BEGIN');
  const submitted = submitAll(inserts(3));
  await clock.pass(1000);
  t.same(valuesIn(machine.store), []);
  machine.store.exec('ROLLBACK');
  await clock.run(submitted);
  t.same(valuesIn(machine.store), [0, 1, 2]);
  await clock.run(machine.close());
});

t.test('a later command cannot finish a write that is still running', { skip }, async (t) => {
  const running: Iterator<unknown>[] = [];
  const { clock, machine, submitAll } = await started(t, ({ command, store }) => {
    if (command.toString() === 'finish') return void running.pop()?.return?.();
    const rows = store.prepare(`${insert(1)} RETURNING v`).iterate() as IterableIterator<unknown>;
    running.push(rows);
    return void rows.next();
  });
  const submitted = submitAll(['start', 'finish']).catch(() => undefined);
  await clock.pass(1000);
  for (const rows of running) rows.return?.();
  t.same(valuesIn(machine.store), []);
  await clock.run(Promise.all([machine.close(), submitted]));
});

t.test('the commands before one that does not fit are applied', { skip }, async (t) => {
  const { clock, machine, submitAll } = await started(t);
  machine.store.exec('PRAGMA max_page_count = 10');
  const submitted = submitAll(around('try INSERT INTO t VALUES (zeroblob(100000))'));
  await clock.pass(1000);
  t.same(valuesIn(machine.store), [1]);
  machine.store.exec('PRAGMA max_page_count = 1000');
  await clock.run(submitted);
  t.match(valuesIn(machine.store), [1, { length: 100_000 }, 2]);
  await clock.run(machine.close());
});

for (const [cause, errcode, values] of [
  ['a full disk is retried', 13, [0, 1, 2]],
  ['an I/O error stops the machine', 1034, []],
] as const) {
  t.test(`a commit that fails with ${cause}`, { skip }, async (t) => {
    const { clock, machine, submitAll } = await started(t);
    const { store } = machine;
    const exec = store.exec.bind(store);
    store.exec = (sql) => {
      if (sql !== 'COMMIT') return exec(sql);
      store.exec = exec;
      throw Object.assign(new Error('injected'), { errcode });
    };
    const failure = await clock.run(submitAll(inserts(3)).then(noFailure, codeOf));
    t.equal(failure, values.length > 0 ? undefined : 'DISK_FAILED');
    t.same(valuesIn(store), values);
    await clock.run(machine.close());
  });
}

function noFailure(): undefined {
  return undefined;
}

function codeOf({ code }: LogLogError): string {
  return code;
}

t.test('after a crash within a group, each command is applied once', { skip }, async (t) => {
  const { clock, machine, open, path, submitAll } = await started(t, (given) => {
    applySql(given);
    if (given.command.toString() !== insert(3)) return;
    for (const suffix of ['', '-wal']) copyFileSync(path + suffix, `${path}-crashed${suffix}`);
  });
  await clock.run(submitAll(inserts(6)));
  const restarted = await open('first-crashed', applySql);
  await clock.run(restarted.barrier());
  t.same(valuesIn(restarted.store), [0, 1, 2, 3, 4, 5]);
  await clock.run(Promise.all([machine.close(), restarted.close()]));
});
