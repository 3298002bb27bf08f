/** The upgrade from 0.9.1, which `loglog upgrade` has to complete. */
import t from 'tap';
import { atQuickSize } from '../support/sizes.js';
import { opensWhole, rollsUnderLoad } from './archived-shop.js';
import { keepsBackgroundWork } from './background-work.js';
import { keepsMachines, rollsWithMachines } from './machines-upgrade.js';
import { upgradesInOneStep } from './one-upgrade.js';
import { runsGuides } from './public-surface.js';
import { buildRelease, current } from './releases.js';
import { returnsAfterUpgrade } from './return-after-upgrade.js';
import { takeTurns } from './shared-directory.js';

const previous = await buildRelease(t, '0.9.1');

t.test('one command upgrades its directory, and one restores its backup', (t) =>
  upgradesInOneStep(t, previous),
);
t.test('it restores the backup that preceded a completed upgrade', (t) =>
  returnsAfterUpgrade(t, previous),
);
t.test('the checks of the last release', { skip: atQuickSize }, async (t) => {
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
});
