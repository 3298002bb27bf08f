/** Which failures `npm run test:slow` retries, which passes it records, and what it reports to `.ci/run`. */
import { existsSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { until } from '../support/host-process.js';
import { passing, start, writeTests } from './test-runs.js';

/** Each test logs its name when it starts, and `isFirst` tells it whether it has run before. */
function loggingTests(t: Test, sources: Record<string, string>) {
  const prologue = (name: string) => `
    import assert from 'node:assert';
    import { appendFileSync, readFileSync } from 'node:fs';
    const log = new URL('runs', import.meta.url);
    appendFileSync(log, '${name}\\n');
    const isFirst = readFileSync(log, 'utf8').match(/^${name}$/gm).length === 1;`;
  const entries = Object.entries(sources).map(([name, code]) => [name, prologue(name) + code]);
  const files = writeTests(t, Object.fromEntries(entries));
  const pathOf = (name: string) => join(t.testdirName, name);
  const linesOf = (name: string) =>
    existsSync(pathOf(name)) ? readFileSync(pathOf(name), 'utf8').trimEnd().split('\n') : [];
  const countOf = (name: string) => linesOf('runs').filter((each) => each === name).length;
  const counts = () =>
    Object.fromEntries(Object.keys(sources).map((name) => [name, countOf(name)]));
  return { files, pathOf, linesOf, counts };
}

const once = (code: string) =>
  `t.test('acts', async (t) => { t.pass(); if (isFirst) { ${code}; } });`;

t.test('a file that fails runs once more, and is listed if it passes', async (t) => {
  const { files, pathOf, linesOf, counts } = loggingTests(t, {
    late: once(`throw new Error('gave up waiting')`),
    bound: once(`t.ok(false, 'within its bound')`),
    refused: once(`await t.rejects(Promise.reject({ code: 'DEADLINE' }), { code: 'CLOSED' })`),
    killed: once(`process.kill(process.pid, 'SIGKILL')`),
    passing,
  });
  const args = ['--quick', `--retry=${pathOf('list')}`, ...files];
  const { status, stdout } = await start(t, 'slow', args).ended;
  t.equal(status, 0);
  t.same(counts(), { late: 2, bound: 2, refused: 2, killed: 2, passing: 1 });
  t.same(
    linesOf('runs').slice(5),
    ['late', 'bound', 'refused', 'killed'],
    'after all first attempts',
  );
  t.same(
    linesOf('list').map((line) => basename(line)),
    [
      'late.mjs  # gave up waiting',
      'bound.mjs  # within its bound',
      'refused.mjs  # expected to reject',
      'killed.mjs  # its process failed or timed out',
    ],
  );
  t.same(stdout.match(/(?<=^# Passed on retry: ).*/gm), linesOf('list'));
});

t.test('a verdict on the data is final, and so is a second failure', async (t) => {
  const verdicts = {
    same: once(`t.same(['a'], ['a', 'b'], 'no entry is lost')`),
    strict: once(`await t.test('nested', async ({ strictSame }) => strictSame([1], [2]))`),
    equal: once(`t.ok(false); t.equal(1, 2); t.ok(false)`),
    asserted: once(`assert.fail('not linearizable')`),
    corrupt: once(`throw Object.assign(new Error('damaged'), { code: 'DATA_CORRUPT' })`),
    accepted: once(
      `await t.rejects(Promise.resolve(), { code: 'CONDITION_FAILED' }, 'a stale write')`,
    ),
    wrapped: once(`throw new Error('in round 1', { cause: new assert.AssertionError({}) })`),
    uncaught: once(`await new Promise(() => setTimeout(() => assert.equal(1, 2)))`),
    crashed: once(`t.same([], [1]); process.kill(process.pid, 'SIGKILL')`),
  };
  const broken = `t.test('fails', async (t) => t.fail());`;
  const { files, pathOf, linesOf, counts } = loggingTests(t, { ...verdicts, broken });
  const args = ['--quick', `--retry=${pathOf('list')}`, ...files];
  t.equal((await start(t, 'slow', args).ended).status, 1);
  const single = Object.fromEntries(Object.keys(verdicts).map((name) => [name, 1]));
  t.same(counts(), { ...single, broken: 2 });
  t.same(linesOf('list'), []);
});

t.test('a run resumes with the files that have not passed at its size and seed', async (t) => {
  const { files, pathOf, linesOf, counts } = loggingTests(t, {
    passing,
    failing: once('t.fail()'),
    exiting: once('process.exit(0)'),
    lacking: `t.test('needs it', { skip: isFirst && 'nft is not installed' }, async () => {}); ${passing}`,
  });
  const run = (args: string[], variables = {}) =>
    start(t, 'slow', [`--resume=${pathOf('passed')}`, ...args, ...files], variables).ended;
  t.equal((await run(['--quick'], { TEST_REPORT: pathOf('report') })).status, 1);
  t.same(
    linesOf('report').map((line) => line.replace(/^ +\d+\.\d s {2}\S+\//, '')),
    ['passing.mjs', 'failing.mjs, failed', 'exiting.mjs, failed', 'lacking.mjs, lacks a tool'],
  );
  t.equal((await run(['--quick'])).status, 0);
  t.match(await run(['--quick']), { status: 0, stdout: /^# Already passed: 4 of 4 files/ });
  t.same(counts(), { passing: 1, failing: 2, exiting: 2, lacking: 2 });
  for (const seed of ['1', '1', '2']) await run([], { LOGLOG_SEED: seed });
  t.same(counts(), { passing: 3, failing: 4, exiting: 4, lacking: 4 });
});

t.test('a pass outlasts a run that is killed', async (t) => {
  const { files, pathOf, counts } = loggingTests(t, {
    passing,
    waiting: once('await new Promise((resolve) => setTimeout(resolve, 120_000))'),
  });
  const args = ['--quick', '--jobs=1', `--resume=${pathOf('passed')}`, ...files];
  const { child, ended } = start(t, 'slow', args, { TMPDIR: t.testdirName });
  await until('the second file', () => counts()['waiting'] === 1);
  process.kill(-Number(child.pid), 'SIGKILL');
  await ended;
  t.equal((await start(t, 'slow', args).ended).status, 0);
  t.same(counts(), { passing: 1, waiting: 2 });
});
