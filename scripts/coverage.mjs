// Runs the tests of the consensus core and demands that they take every branch of it.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { root, testFiles } from './run-tap.mjs';
import { summarizer } from './tap-summary.mjs';

const c8 = createRequire(import.meta.url).resolve('c8/bin/c8.js');
const temporary = mkdtempSync(join(tmpdir(), 'loglog-coverage-'));

/**
 * Runs files in one process, and resolves to whether they passed.
 *
 * @param {string[]} files
 */
async function run(files) {
  const program = `
    import { run } from './scripts/test-process.mjs';
    await run(${JSON.stringify({ files, shared: 'whole' })});`;
  const args = ['--import=./scripts/plain-tests.mjs', '--input-type=module', '--eval', program];
  const child = spawn(process.execPath, args, {
    cwd: root,
    stdio: ['ignore', 'pipe', 'inherit'],
    // Coverage slows the random tests, and tap gives a file 30 s unless it is told otherwise.
    env: { ...process.env, NODE_V8_COVERAGE: join(temporary, 'v8'), TAP_TIMEOUT: '600' },
  });
  /** @type {string[]} */
  const summary = [];
  createInterface(child.stdout).on(
    'line',
    summarizer((line) => void summary.push(line)),
  );
  const [status] = await once(child, 'close');
  if (status !== 0)
    console.error(
      `${summary.join('\n')}\nA test failed. To repeat: npm test -- ${files.join(' ')}`,
    );
  return status === 0;
}

const passed = await Promise.all(
  ['.test.js', '.slow.js'].map((ending) =>
    run(testFiles(ending).filter((file) => /^dist\/test\/(server|simulation)\/raft\//.test(file))),
  ),
);

const options = [
  ...['--temp-directory', join(temporary, 'v8'), '--reports-dir', temporary],
  ...['--exclude-after-remap', '--include', 'server/raft/*.ts', '--exclude', 'none'],
  ...['--check-coverage', '--branches', '100', '--lines', '100', '--reporter', 'text'],
];
const report = spawnSync(process.execPath, [c8, 'report', ...options], {
  cwd: root,
  stdio: 'inherit',
});
rmSync(temporary, { recursive: true });
process.exit(passed.every(Boolean) && report.status === 0 ? 0 : 1);
