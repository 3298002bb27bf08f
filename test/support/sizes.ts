/**
 * Slow tests have two sizes. The quick size has one case of each kind, and runs on every commit. The full size adds seeds,
 * variants and volume. A run with a chosen seed has the full size, unless the runner sets TEST_SIZE.
 */
import type { Test } from 'tap';

// The test runner renames LOGLOG_SEED.
const { TEST_SIZE, TEST_SEED, LOGLOG_SEED = TEST_SEED } = process.env;

const isFullSize = TEST_SIZE === undefined ? LOGLOG_SEED !== undefined : TEST_SIZE === 'full';

export function sized<Value>(quick: Value, full: Value): Value {
  return isFullSize ? full : quick;
}

/** The `skip` option of a test that only the full size includes. Never use it on the only check of a guarantee. */
export const atQuickSize = !isFullSize && 'runs only at full size';

/**
 * Options of `open` for a test that opens many directories, and whose subject is not the node's worker thread. Each
 * thread loads and compiles the server again, which takes most of the CPU time of a short-lived instance.
 */
export const threadAtFullSize = sized<{ readonly thread?: false }>({ thread: false }, {});

/** Ends the file, for tests whose set-up is too expensive for the quick size. */
export function skipFileAtQuickSize(t: Pick<Test, 'plan'>): void {
  if (atQuickSize === false) return;
  t.plan(0, atQuickSize);
  process.exit(0);
}
