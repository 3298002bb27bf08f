/**
 * Files of plain tests, one after the other in one process, since to begin one takes longer than
 * most of them: LOGLOG_TESTS='["raft/term.test.js"]' plain-tests.js MUTANT. Tap names its folders
 * after the arguments, so two mutants share none.
 */
import t from 'tap';
import { passedComment } from './tap-output.js';

const files = JSON.parse(process.env['LOGLOG_TESTS'] ?? '') as readonly string[];

// A file may ask for concurrent tests. They would still be running when the next file blocks the event loop, and time out.
Object.defineProperty(t, 'jobs', { get: () => 1, set() {} });

// The timeout that one file sets would expire during a later one, and count as a catch.
Object.defineProperty(t, 'setTimeout', { value() {} });

// Once the root has a teardown, tap ends it during any slow import, and then ignores the remaining files with status 0.
const teardowns: (() => unknown)[] = [];
for (const name of ['teardown', 'after'])
  Object.defineProperty(t, name, { value: (each: () => unknown) => teardowns.unshift(each) });

for (const file of files) {
  const beganMs = performance.now();
  await import(`../${file}`);
  // The tests of the file are queued in tap, and this one after them.
  await t.test(file, async () => {
    for (const each of teardowns.splice(0)) await each();
  });
  t.comment(passedComment(file, performance.now() - beganMs));
}
