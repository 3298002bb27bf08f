import t from 'tap';
import { seeds } from '../../support/seeds.js';
import { atQuickSize } from '../../support/sizes.js';
import { scenarios, sizeOf } from './scenarios.js';

/** The quick size has these faults for the other role. */
const variants = [
  'follower/dead',
  'follower/disconnected',
  'leader/new-address',
  'leader/other-cluster',
];

/** The same holds for these, and the first has no fault. They still run for a mutant, which may need one role. */
const mutantVariants = [
  'follower/none',
  'follower/frozen',
  'follower/cut-inbound',
  'leader/cut-outbound',
];
if (!('LOGLOG_MUTANT' in process.env)) variants.push(...mutantVariants);

/** Defines a test for each selected scenario and seed. main.ts repeats a run. */
export function testScenarios(isSelected: (name: string) => boolean): void {
  for (const [index, name] of [...scenarios.keys()].entries()) {
    if (!isSelected(name)) continue;
    const skip = variants.includes(name) && atQuickSize;
    // The offset gives even the quick size both cluster sizes, and different placements.
    for (const seed of seeds(1, 1)) testSeed(name, seed + (index % 5), skip);
  }
}

export function testSeed(name: string, seed: number, skip = atQuickSize): void {
  t.test(`${name}, seed ${seed}`, { skip }, async (t) => {
    const report = await scenarios.get(name)?.({ seed, size: sizeOf(seed) });
    if (!t.strictSame(report?.violations, [])) t.comment(report?.table);
  });
}
