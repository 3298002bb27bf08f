// Runs test files inside a process that tap has started (run-tap.mjs).
import { writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { Journal } from './test-journal.mjs';

/** @typedef {Omit<import('./run-tap.mjs').TestProcess, 'name'> & { journal?: string }} Plan */

/** @param {Plan} plan */
export async function run(plan) {
  for (const [name, value] of Object.entries(plan.env ?? {})) {
    if (value === '') delete process.env[name];
    else process.env[name] = value;
  }
  refuseWildcardSignals();
  if (plan.collectsRarely) collectRarely();
  const journal = new Journal(plan.journal);
  if (plan.shared === undefined) await runAsMain(plan, journal);
  else await runAsSubtests(plan, journal);
}

/**
 * A missing process ID easily becomes 0 or 1. As an argument of `process.kill`, 0 addresses the process group of the whole
 * run, and -1 every process of the user.
 */
function refuseWildcardSignals() {
  const kill = process.kill.bind(process);
  process.kill = (pid, signal) => {
    if ([0, -1].includes(Number(pid)))
      throw new RangeError(`a test may signal only its own processes, not process ID '${pid}'`);
    return kill(pid, signal);
  };
}

/** By default, the buffers of simulated disks cause a major collection per second, which takes a sixth of the time. */
function collectRarely() {
  setFlagsFromString('--heap-growing-percent=500');
  setFlagsFromString('--no-flush-bytecode');
  // Node.js 24 and later.
  if (Number.parseInt(process.versions.v8, 10) >= 13)
    setFlagsFromString('--external-memory-accounted-in-global-limit');
}

/** @type {(plan: Plan, record: import('./test-journal.mjs').FileRecord) => void} */
function recordPass({ passRecords }, { file, passed, lacksTool }) {
  const record = passRecords?.[file];
  if (record !== undefined && passed && !lacksTool) writeFileSync(record.path, record.digest);
}

/** Two runs may share a checkout. */
const testdirOf = (file) =>
  resolve('.tap', 'fixtures', `${file.replaceAll('/', '-')}-${process.pid}`);

/** @param {Journal} journal */
async function startTap(journal) {
  const tap = await import('tap');
  const root = tap.default;
  // This installs tap's signal handlers. They cannot run during an endless loop, which would then outlive the run.
  root.pipe(process.stdout);
  journal.observe(tap);
  process.removeAllListeners('SIGINT').removeAllListeners('SIGTERM');
  // Tap passes no signal on to its processes.
  process.once('disconnect', () => process.exit(1));
  process.channel?.unref();
  return root;
}

/** @type {(plan: Plan, journal: Journal) => Promise<void>} */
async function runAsMain(plan, journal) {
  const [file] = plan.files;
  journal.start(file);
  process.argv[1] = resolve(file);
  const root = await startTap(journal);
  root.testdirName = testdirOf(file);
  let isLoaded = false;
  process.once('exit', (status) => {
    // Tap would report both as a success. A file that skips itself gives a reason.
    const { planEnd, planComment } = root.parser;
    const isSkipped = planEnd === 0 && !['', 'no tests found'].includes(planComment);
    const hasRun = isSkipped || (isLoaded && root.count > 0);
    const isComplete = isSkipped || root.results?.ok === true;
    recordPass(plan, journal.end(status === 0 && hasRun && isComplete));
    if (hasRun) return;
    console.error(`${file} ${isLoaded ? 'has no tests' : 'ended while it was loading'}`);
    process.exitCode ||= 1;
  });
  await import(pathToFileURL(file).href);
  isLoaded = true;
}

/** @type {(plan: Plan, journal: Journal) => Promise<void>} */
async function runAsSubtests(plan, journal) {
  const { files, shared } = plan;
  const root = await startTap(journal);
  const seededTests = shared === 'seeded' ? await import('./seeded-tests.mjs') : undefined;
  const test = root.test.bind(root);
  const timeoutMs = root.options.timeout ?? 0;
  const env = { ...process.env };
  // Tap reports an uncaught error as a failure of the root, after the last file.
  let uncaughtErrors = 0;
  process.on('uncaughtExceptionMonitor', () => (uncaughtErrors += 1));
  // All files are queued at once, because tap ends as soon as both its queue and the event loop are empty.
  for (const file of files) {
    void test(file, { testdir: testdirOf(file) }, async (t) => {
      journal.start(file);
      const errorsBefore = uncaughtErrors;
      // The timeout applies to each file.
      root.setTimeout(timeoutMs);
      t.teardown(async () => {
        await drain();
        root.setTimeout(0);
        restoreEnv(env);
        recordPass(plan, journal.end(t.passing() && uncaughtErrors === errorsBefore));
      });
      const subtest = t.test.bind(t);
      const teardown = t.teardown.bind(t);
      const selected = seededTests?.onlySeeded(file, subtest) ?? subtest;
      let hasTests = false;
      redirect(root, {
        test(...args) {
          hasTests = true;
          return selected(...args);
        },
        teardown,
        after: teardown,
      });
      await import(pathToFileURL(file).href);
      if (!hasTests) t.fail('the file has no tests');
    });
  }
}

/**
 * A test file imports the root test, but its top-level calls belong to its own subtest. After an assignment, tap would bind
 * the methods to the root again.
 *
 * @type {(root: import('tap').Test, methods: Record<string, Function>) => void}
 */
function redirect(root, methods) {
  for (const [name, value] of Object.entries(methods))
    Object.defineProperty(root, name, { value, configurable: true });
}

/** Waits until a process of its own would exit. A leaked handle or a late error thus fails the file that caused it. */
async function drain() {
  await once(process, 'beforeExit');
  await setImmediate();
}

/** @param {NodeJS.ProcessEnv} env */
function restoreEnv(env) {
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
  Object.assign(process.env, env);
}
