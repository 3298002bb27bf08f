/** The upgrade from 0.9.1, which `loglog upgrade` has to complete. */
import t from 'tap';
import { atQuickSize } from '../support/sizes.js';
import { upgradesInOneStep } from './one-upgrade.js';
import { buildRelease } from './releases.js';
import { returnsAfterUpgrade } from './return-after-upgrade.js';
import { checkUpgrade } from './upgrade-checks.js';

const previous = await buildRelease(t, '0.9.1');

t.test('one command upgrades its directory, and one restores its backup', (t) =>
  upgradesInOneStep(t, previous),
);
t.test('it restores the backup that preceded a completed upgrade', (t) =>
  returnsAfterUpgrade(t, previous),
);
t.test('the checks of the last release', { skip: atQuickSize }, (t) => checkUpgrade(t, previous));
