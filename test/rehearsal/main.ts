/** `npm run rehearsal [-- PATTERN]`: every procedure of the rehearsal, or those whose names match. */
import t from 'tap';
import { withoutSeaweed } from '../support/seaweed.js';
import { rehearse } from './rehearse.js';

const pattern = new RegExp(process.argv[2] ?? '');

if (withoutSeaweed) throw new Error(`the rehearsal ${withoutSeaweed}`);
t.setTimeout(0);

await t.test('rehearsal', { timeout: 0 }, (t) => rehearse(t, (name) => pattern.test(name)));
