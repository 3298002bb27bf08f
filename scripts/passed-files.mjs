// Records of the files that have passed, so that a long run resumes where it stopped. A record holds the digest of the file's
// inputs. The test process writes it as soon as the file has passed (test-process.mjs).
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ownProcess, root, sourceOf } from './run-tap.mjs';
import { TestInputs } from './test-inputs.mjs';

/** @typedef {import('./slow-phases.mjs').TestProcess} TestProcess */
/** @typedef {{ path: string, digest: string }} PassRecord */

/**
 * Omits the files that have passed with their current inputs, and tells each process how to record the others.
 *
 * @param {TestProcess[]} processes
 * @param {string} directory
 * @param {import('./failed-seeds.mjs').SeededRun} run
 * @param {string[]} tapOptions
 * @returns {TestProcess[]}
 */
export function withoutPassed(processes, directory, run, tapOptions) {
  const inputs = new TestInputs(root);
  mkdirSync(resolve(root, directory), { recursive: true });
  /** @type {(file: string, testProcess: TestProcess) => PassRecord} */
  const recordOf = (file, { name, replayed }) => {
    const key = replayed === undefined ? `${ownProcess(file).name}.${run.size}` : name;
    return {
      path: join(resolve(root, directory), key.replaceAll('/', '+')),
      digest: inputs.digestOf(sourceOf(file), [replayed ?? run, tapOptions, process.version]),
    };
  };
  return processes.flatMap((each) => {
    const left = each.files
      .map((file) => /** @type {const} */ ([file, recordOf(file, each)]))
      .filter(([, { path, digest }]) => !existsSync(path) || readFileSync(path, 'utf8') !== digest);
    const files = left.map(([file]) => file);
    return files.length === 0 ? [] : { ...each, files, passRecords: Object.fromEntries(left) };
  });
}
