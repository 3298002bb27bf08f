/** The upgrade from 0.10.0. At quick size, stored-releases.slow.ts checks its public names and its stored data. */
import t from 'tap';
import { skipFileAtQuickSize } from '../support/sizes.js';
import { buildRelease } from './releases.js';
import { checkUpgrade } from './upgrade-checks.js';

skipFileAtQuickSize(t);

const previous = await buildRelease(t, '0.10.0');

t.test('the checks of the last release', (t) => checkUpgrade(t, previous));
