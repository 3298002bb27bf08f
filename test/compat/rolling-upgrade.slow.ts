/** The upgrade from 0.3.0, which every run of CI includes. */
import t from 'tap';
import { temporaryDirectory } from '../harness/temporary.js';
import { rollsUnderLoad } from './archived-shop.js';
import { buildThirdRelease } from './releases.js';

const previous = await buildThirdRelease(await temporaryDirectory(t));

t.test('a rolling upgrade and rollback lose nothing while both releases write', (t) =>
  rollsUnderLoad(t, previous),
);
