/**
 * What random tests begin with. `npm test` takes the same seeds each time, so that it fails only for
 * what has changed. `npm run test:slow` sets LOGLOG_SEED to one that nobody has tried. To repeat a
 * failure with seed 42: LOGLOG_SEED=42 LOGLOG_SEEDS=1 node dist/test/raft/random.slow.js
 */
import fc from 'fast-check';

// The test runner renames the variables (scripts/plain-children.mjs).
const { TEST_SEED, TEST_SEEDS, QUICK_SEEDS: quick } = process.env;
const { LOGLOG_SEED: first = TEST_SEED, LOGLOG_SEEDS: count = TEST_SEEDS } = process.env;

function parseInteger(text: string): number {
  if (/^\d{1,10}$/.test(text)) return Number(text);
  throw new Error(`LOGLOG_SEED and LOGLOG_SEEDS must be whole numbers, got ${text}`);
}

export const firstSeed = parseInteger(first ?? '1');

/** `usual` in `npm test` and in its repetition by `test:slow -- --quick`; otherwise `more` with a new seed. */
export function runs(usual: number, more: number): number {
  if (count !== undefined) return parseInteger(count);
  return first === undefined || quick !== undefined ? usual : more;
}

/** As many seeds in a row. */
export function seeds(usual: number, more: number): number[] {
  return Array.from({ length: runs(usual, more) }, (_, i) => firstSeed + i);
}

fc.configureGlobal({ seed: firstSeed });

export { fc };
