/** The upgrade from the last release, which every run of CI includes. */
import t from 'tap';
import { temporaryDirectory } from '../harness/temporary.js';
import { rollsUnderLoad } from './archived-shop.js';
import { buildLastRelease } from './releases.js';

const previous = await buildLastRelease(await temporaryDirectory(t));

t.test('a rolling upgrade and rollback lose nothing while both releases write', (t) =>
  rollsUnderLoad(t, previous),
);
