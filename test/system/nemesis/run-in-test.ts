import type { Test } from 'tap';
import { firstSeed } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import type { NemesisOptions, NemesisResult } from './run-nemesis.js';
import { runNemesis } from './run-nemesis.js';

/** Runs the nemesis on three nodes in a temporary directory, with the seed of the test run. */
export async function runInTest(
  t: Test,
  options: Pick<NemesisOptions, 'seconds' | 'faults' | 'writtenPerSecond'>,
): Promise<NemesisResult> {
  return runNemesis({
    nodes: 3,
    seed: firstSeed,
    directory: await temporaryDirectory(t),
    keeps: false,
    mounts: false,
    signal: new AbortController().signal,
    onProgress: (line) => t.comment(line),
    ...options,
  });
}
