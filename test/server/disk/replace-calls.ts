import promises from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import type { Test } from 'tap';

/** Replaces functions of `node:fs/promises` until the end of the test. Other test files share the process. */
export function replaceCalls(t: Test, replacements: Partial<typeof promises>): void {
  const originals = Object.entries(promises).filter(([name]) => name in replacements);
  Object.assign(promises, replacements);
  syncBuiltinESMExports();
  t.teardown(() => {
    Object.assign(promises, Object.fromEntries(originals));
    syncBuiltinESMExports();
  });
}
