/** The nemesis run that every run of CI includes. */
import t from 'tap';
import { firstSeed } from '../harness/seeds.js';
import { temporaryDirectory } from '../harness/temporary.js';
import { runNemesis } from './run-nemesis.js';

t.test('a short run under faults keeps every promise', async (t) => {
  const result = await runNemesis({
    nodes: 3,
    seconds: 18,
    seed: firstSeed,
    faults: ['kill', 'cut', 'wipe', 'corrupt'],
    writtenPerSecond: 150,
    directory: await temporaryDirectory(t),
    keeps: false,
    mounts: false,
    signal: new AbortController().signal,
    onProgress: (line) => t.comment(line),
  });
  t.same(result.problems, []);
  t.match(result, { ok: true, lost: 0, duplicated: 0, reordered: 0 });
  t.ok(result.acknowledged > 0);
  t.ok(Object.keys(result.faults).length > 0, JSON.stringify(result.faults));
});
