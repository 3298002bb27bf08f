/** Runs alert-remedies.ts, in a mount namespace if possible: two remedies need small volumes. */
import { canMount, runInNamespace } from '../nemesis/namespace.js';

const isInNamespace = process.argv.includes('--in-namespace');

if (!isInNamespace && (await canMount())) {
  process.exitCode = await runInNamespace(['--in-namespace']);
} else {
  (await import('./alert-remedies.js')).testRemedies(isInNamespace);
}
