/**
 * The seeds of randomized tests. `npm test` and `.ci/run` use fixed seeds, so that they fail only for what has changed.
 * `npm run test:slow` sets LOGLOG_SEED to a new one. To repeat a failure with seed 42:
 * LOGLOG_SEED=42 LOGLOG_SEEDS=1 npm run test:slow -- dist/test/simulation/raft/random.slow.js
 */
import fc from 'fast-check';
import { sized } from './sizes.js';

// The test runner renames the variables, because `open` warns of any LOGLOG_* variable that it does not know.
const { TEST_SEED, TEST_SEEDS } = process.env;
const { LOGLOG_SEED: first = TEST_SEED, LOGLOG_SEEDS: count = TEST_SEEDS } = process.env;

function parseInteger(text: string): number {
  if (/^\d{1,10}$/.test(text)) return Number(text);
  throw new Error(`LOGLOG_SEED and LOGLOG_SEEDS must be whole numbers, got ${text}`);
}

export const firstSeed = parseInteger(first ?? '1');

/** The number of runs at each size (sizes.ts), unless LOGLOG_SEEDS sets it. */
export function runs(quick: number, full: number): number {
  return count === undefined ? sized(quick, full) : parseInteger(count);
}

/** That many consecutive seeds. */
export function seeds(quick: number, full: number): number[] {
  return Array.from({ length: runs(quick, full) }, (_, i) => firstSeed + i);
}

fc.configureGlobal({ seed: firstSeed });

export { fc };
