// Runs test files inside a process that tap has started (run-tap.mjs).
import { appendFileSync } from 'node:fs';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { setFlagsFromString } from 'node:v8';

/**
 * A line of the journal. One is written before each file starts, so that a crash or a hang can be attributed.
 *
 * @typedef {object} FileRecord
 * @property {string} file
 * @property {number} [elapsedMs]
 * @property {boolean} [passed]
 */

/** @typedef {Omit<import('./run-tap.mjs').TestProcess, 'name'> & { journal?: string }} Plan */

/** @param {Plan} plan */
export async function run(plan) {
  for (const [name, value] of Object.entries(plan.env ?? {})) {
    if (value === '') delete process.env[name];
    else process.env[name] = value;
  }
  refuseWildcardSignals();
  if (plan.collectsRarely) collectRarely();
  if (plan.shared === undefined) await runAsMain(plan.files[0], plan.journal);
  else await runAsSubtests(plan);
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

/**
 * Returns the function that records the end of the file.
 *
 * @type {(file: string, journal: string | undefined) => (result: Pick<FileRecord, 'passed'>) => void}
 */
function recordStart(file, journal) {
  const startMs = performance.now();
  /** @param {FileRecord} record */
  const append = (record) => {
    if (journal !== undefined) appendFileSync(journal, `${JSON.stringify(record)}\n`);
  };
  append({ file });
  return (result) =>
    append({ file, ...result, elapsedMs: Math.round(performance.now() - startMs) });
}

/** Two runs may share a checkout. */
const testdirOf = (file) =>
  resolve('.tap', 'fixtures', `${file.replaceAll('/', '-')}-${process.pid}`);

async function startTap() {
  const { default: root } = await import('tap');
  // This installs tap's signal handlers. They cannot run during an endless loop, which would then outlive the run.
  root.pipe(process.stdout);
  process.removeAllListeners('SIGINT').removeAllListeners('SIGTERM');
  // Tap passes no signal on to its processes.
  process.once('disconnect', () => process.exit(1));
  process.channel?.unref();
  return root;
}

/** @type {(file: string, journal: string | undefined) => Promise<void>} */
async function runAsMain(file, journal) {
  const recordEnd = recordStart(file, journal);
  process.argv[1] = resolve(file);
  const root = await startTap();
  root.testdirName = testdirOf(file);
  let isLoaded = false;
  process.once('exit', (status) => {
    // Tap would report both as a success. A file that skips itself gives a reason.
    const { planEnd, planComment } = root.parser;
    const isSkipped = planEnd === 0 && !['', 'no tests found'].includes(planComment);
    recordEnd({ passed: status === 0 });
    if (isSkipped || (isLoaded && root.count > 0)) return;
    console.error(`${file} ${isLoaded ? 'has no tests' : 'ended while it was loading'}`);
    process.exitCode ||= 1;
  });
  await import(pathToFileURL(file).href);
  isLoaded = true;
}

/** @param {Plan} plan */
async function runAsSubtests({ files, shared, journal }) {
  const root = await startTap();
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
      const recordEnd = recordStart(file, journal);
      const errorsBefore = uncaughtErrors;
      // The timeout applies to each file.
      root.setTimeout(timeoutMs);
      t.teardown(async () => {
        await drain();
        root.setTimeout(0);
        restoreEnv(env);
        recordEnd({ passed: t.passing() && uncaughtErrors === errorsBefore });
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
