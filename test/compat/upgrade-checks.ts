/** The checks of the last release, which the full size repeats for the releases before it. */
import type { Test } from 'tap';
import { opensWhole, rollsUnderLoad } from './archived-shop.js';
import { keepsBackgroundWork } from './background-work.js';
import { keepsMachines, rollsWithMachines } from './machines-upgrade.js';
import { runsGuides } from './public-surface.js';
import type { Release } from './releases.js';
import { current } from './releases.js';
import { takeTurns } from './shared-directory.js';

export async function checkUpgrade(t: Test, previous: Release): Promise<void> {
  const checks = [
    runsGuides,
    opensWhole,
    keepsMachines,
    rollsWithMachines,
    keepsBackgroundWork,
    rollsUnderLoad,
  ];
  for (const check of checks)
    await t.test(check.name, async (t) => void (await check(t, previous)));
  await t.test('takeTurns', (t) => takeTurns(t, previous, previous, current));
}
