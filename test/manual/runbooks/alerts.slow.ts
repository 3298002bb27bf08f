/** Runs alert-remedies.ts, in a mount namespace if possible: two remedies need small volumes. */
import t from 'tap';
import { canMount, commandInNamespace } from '../../system/nemesis/namespace.js';

const isInNamespace = process.argv.includes('--in-namespace');

if (!isInNamespace && (await canMount())) {
  // The runner gives this preload only to the processes that it starts.
  process.execArgv.unshift(
    `--import=${new URL('../../../../scripts/plain-tests.mjs', import.meta.url).href}`,
  );
  await t.spawn(...commandInNamespace(['--in-namespace']), {}, 'in a mount namespace');
} else {
  (await import('./alert-remedies.js')).testRemedies(isInNamespace);
}
