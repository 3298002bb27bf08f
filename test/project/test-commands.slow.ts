/** What `npm test` and `npm run test:slow` do with mistaken tests, arguments and variables. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { until } from '../support/host-process.js';
import { passing, start, writeTests } from './test-runs.js';

t.test('a file fails unless it has run its tests, or says why not', async (t) => {
  const files = writeTests(t, {
    empty: '',
    exiting: `process.exit(0); ${passing}`,
    'exiting-later': `await ${passing} process.exit(0);`,
    skipping: `t.plan(0, 'a reason'); process.exit(0);`,
    passing,
  });
  const { status, stdout } = await start(t, 'fast', files, { LOGLOG_SEED: '42' }).ended;
  t.equal(status, 1);
  t.same(stdout.match(/(?<=^# Failed: .*\/)[\w-]+(?=\.mjs)/gm), [
    'empty',
    'exiting',
    'exiting-later',
  ]);
  t.match(stdout, /^# To repeat it: LOGLOG_SEED=42 npm test -- \S+empty\.mjs$/m);
});

t.test("a contributor's variables neither reach nor skip a test", async (t) => {
  const variables = { LOGLOG_CLUSTER: '127.0.0.1:1', TAP_GREP: 'none', NODE_USE_ENV_PROXY: '1' };
  const names = JSON.stringify(Object.keys(variables));
  const files = writeTests(t, {
    clean: `t.test('is clean', async (t) => t.same(${names}.filter((name) => process.env[name]), []));`,
  });
  const { ended } = start(t, 'fast', files, { ...variables, LOGLOG_SEED: '' });
  t.match(await ended, { status: 0, stdout: /^# \{ total: 1, pass: 1 \}$/m });
});

t.test('a passing run is brief, and a failing one shows the values and the warnings', async (t) => {
  const [good = '', bad = ''] = writeTests(t, {
    good: `process.emitWarning('stray'); ${passing}`,
    bad: `process.emitWarning('a clue'); t.test('sums', async (t) => t.equal(40 + 1, 42));`,
  });
  const passed = await start(t, 'fast', [good, 'test/proto/errors.test.ts']).ended;
  t.strictSame([passed.status, passed.stderr], [0, '']);
  t.match(passed.stdout, /^ok 1 .*\nok 2 - proto-errors\.test .*\n# \{ total: .*\n$/);
  t.match(await start(t, 'fast', [bad]).ended, {
    status: 1,
    stdout: /-42\s+\+41[^]*not ok 1 - sums/,
    stderr: /a clue/,
  });
});

t.test('a signal to a missing process ID fails its test, and spares the run', async (t) => {
  // Signal 0 has no effect, which matters for -1 if the guard is broken.
  const files = writeTests(t, {
    group: `t.test('kills', async () => process.kill(0, 'SIGKILL'));`,
    everyone: `t.test('probes', async (t) => t.ok(process.kill(-1, 0)));`,
    own: `t.test('probes', async (t) => t.ok(process.kill(process.pid, 0)));`,
  });
  const { status, stdout } = await start(t, 'fast', files).ended;
  t.equal(status, 1);
  t.match(stdout, /only its own processes, not process ID '0'/);
  t.same(stdout.match(/(?<=^# Failed: .*\/)\w+(?=\.mjs)/gm)?.toSorted(), ['everyone', 'group']);
});

t.test('a mistyped file or seed is refused', async (t) => {
  const files = writeTests(t, { passing });
  for (const script of ['fast', 'slow'] as const) {
    t.match(await start(t, script, [...files, 'test/server/raft/none.test.ts']).ended, {
      status: 2,
      stderr: /none\.test\.ts' is not a test/,
    });
    for (const variables of [{ LOGLOG_SEED: '4 2' }, { LOGLOG_SEEDS: '0' }])
      t.match(await start(t, script, files, variables).ended, { status: 2, stderr: /needs a/ });
  }
});

const interruptions = [
  ['SIGTERM to the runner ends a waiting test', 'SIGTERM', 1, 'await setTimeout(100)'],
  ['Ctrl-C ends a test in an endless loop', 'SIGINT', -1, ''],
] as const;

for (const [name, signal, pidSign, wait] of interruptions)
  t.test(name, async (t) => {
    const [file = ''] = writeTests(t, {
      endless: `
        import { writeFileSync } from 'node:fs';
        import { setTimeout } from 'node:timers/promises';
        t.test('lasts', async () => {
          writeFileSync(new URL('pid', import.meta.url), String(process.pid));
          for (const endMs = Date.now() + 120_000; Date.now() < endMs; ) ${wait};
        });`,
    });
    const { child, ended } = start(t, 'fast', [file]);
    const pid = await until('the test', () => readFileSync(join(file, '..', 'pid'), 'utf8'));
    // A negative ID addresses the process group, as a terminal does.
    process.kill(pidSign * Number(child.pid), signal);
    const stat = `/proc/${pid}/stat`;
    await until('its end', () => !existsSync(stat) || readFileSync(stat, 'utf8').includes(') Z'));
    t.equal((await ended).status, 1);
  });
