/** Replicated state machines and keys are linearizable under faults, and the checker would notice if they were not. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { seeds } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { runKeyHistory } from './key-history.js';
import { keyStories } from './key-stories.js';
import { checkHistory } from './porcupine.js';
import { sharedChecker } from './shared-checker.js';
import { runHistory } from './run-history.js';

const directory = await temporaryDirectory(t);
const checker = await sharedChecker(t);
const program = 'program' in checker ? checker.program : '';
const skip = 'missing' in checker && checker.missing;

const write = (value: number) => ({ kind: 'write', value });
const read = (found: number) => ({ kind: 'read', found });
const swap = (expected: number, value: number, found: number) => ({
  kind: 'cas',
  expected,
  value,
  found,
});
/** Nobody knows whether it has taken effect. */
const open = { returnNs: undefined };

/** Each operation begins after the one before it has ended, unless that is open. */
const stories = [
  { story: 'a read sees the last write', verdict: 'ok', calls: [write(1), write(2), read(2)] },
  { story: 'a stale read', verdict: 'illegal', calls: [write(1), write(2), read(1)] },
  { story: 'a lost write', verdict: 'illegal', calls: [write(1), read(0)] },
  { story: 'a value from nowhere', verdict: 'illegal', calls: [write(1), read(2)] },
  { story: 'a swap that fails', verdict: 'ok', calls: [write(1), swap(2, 3, 1), read(1)] },
  { story: 'two swaps of one value', verdict: 'illegal', calls: [swap(0, 1, 0), swap(0, 2, 0)] },
  {
    story: 'an open write takes effect late',
    verdict: 'ok',
    calls: [{ ...write(1), ...open }, read(0), read(1)],
  },
  {
    story: 'an open write takes effect twice',
    verdict: 'illegal',
    calls: [{ ...write(1), ...open }, read(1), write(2), read(1)],
  },
];

for (const { story, verdict, calls } of [...stories, ...keyStories]) {
  t.test(`${story}: ${verdict}`, { skip }, async (t) => {
    const lines = calls.map((call, client) => {
      const times = { callNs: client * 10, returnNs: client * 10 + 5 };
      return `${JSON.stringify({ client, ...(!('key' in call) && { register: 'a' }), ...times, ...call })}\n`;
    });
    const file = join(directory, 'story.jsonl');
    await writeFile(file, lines.join(''));
    t.equal(await checkHistory(program, file), verdict);
  });
}

for (const seed of seeds(1, 2)) {
  t.test(`machines are linearizable with seed ${seed}`, { skip }, async (t) => {
    const own = join(directory, String(seed));
    await mkdir(own);
    const history = await runHistory({ directory: own, seconds: 5, seed, staleReads: false });
    t.comment(history.faults.join(', '));
    t.same(history.problems, []);
    t.ok(history.operations > 0);
    t.equal(await checkHistory(program, history.file), 'ok');
  });
}

for (const seed of seeds(1, 2)) {
  t.test(`keys are linearizable with seed ${seed}`, { skip }, async (t) => {
    // They mostly wait for elections and takeovers.
    t.jobs = 2;
    for (const deployment of ['cluster', 'directory', 'cache'] as const) {
      t.test(`in the deployment ${deployment}`, async (t) => {
        const own = join(directory, `${deployment}-${seed}`);
        await mkdir(own);
        const { file, operations, open, faults, problems, cachedReads } = await runKeyHistory(
          deployment,
          own,
          seed,
        );
        t.comment(`${operations} operations, ${open} of them open; ${faults.join(', ')}`);
        t.same(problems, []);
        if (deployment === 'cache') t.ok(cachedReads > 0, `${cachedReads} reads were cached`);
        t.equal(await checkHistory(program, file), 'ok');
      });
    }
  });
}
