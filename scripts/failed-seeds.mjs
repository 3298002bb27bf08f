// The list of seeds that have failed (test/failed-seeds.txt), which every run of the slow tests replays.
import { appendFileSync, readFileSync } from 'node:fs';

/**
 * The parameters of a randomized test.
 *
 * @typedef {object} SeededRun
 * @property {'quick' | 'full'} size
 * @property {string} [seed] Without it, tests use their fixed seeds.
 * @property {string} [count] The number of consecutive seeds. Without it, the size decides.
 */

/** @typedef {SeededRun & { file: string }} FailedSeed */

const linePattern = /^([\w./-]+\.(?:slow|test)) +(\d{1,10}) +(quick|full)(?: +([1-9]\d{0,9}))?$/;

/** @param {FailedSeed} failed */
export function lineOf({ file, seed, size, count }) {
  const name = file.slice('dist/test/'.length, -'.js'.length);
  return [name, seed, size, count].filter(Boolean).join(' ');
}

/**
 * Throws on a line that it cannot read, because ignoring one would drop a seed.
 *
 * @type {(path: string) => FailedSeed[]}
 */
export function readFailedSeeds(path) {
  return readFileSync(path, 'utf8')
    .split('\n')
    .flatMap((line, index) => {
      const text = line.replace(/#.*/s, '').replaceAll('\t', ' ').trim();
      if (text === '') return [];
      const [, name, seed, size, count] = linePattern.exec(text) ?? [];
      if (name !== undefined) return { file: `dist/test/${name}.js`, seed, size, count };
      throw new Error(
        `${path}:${index + 1}: expected 'FILE SEED quick|full [COUNT]', as in 'simulation/cluster/sim.slow 42 full 1'`,
      );
    });
}

/**
 * Adds a seed, unless it is listed.
 *
 * @type {(path: string, failed: FailedSeed) => void}
 */
export function recordFailedSeed(path, failed) {
  const line = lineOf(failed);
  if (readFailedSeeds(path).some((each) => lineOf(each) === line)) return;
  const separator = /(^|\n)$/.test(readFileSync(path, 'utf8')) ? '' : '\n';
  appendFileSync(path, `${separator}${line}\n`);
}
