/** The nemesis run that every run of CI includes. */
import t from 'tap';
import { runInTest } from './run-in-test.js';

t.test('a short run under faults keeps every promise', async (t) => {
  const result = await runInTest(t, {
    seconds: 18,
    faults: ['kill', 'kill-leader', 'cut', 'wipe', 'corrupt'],
    writtenPerSecond: 150,
  });
  const { verdicts, lost, duplicated, reordered, problems } = result;
  t.same(
    { verdicts, lost, duplicated, reordered },
    { verdicts: [], lost: 0, duplicated: 0, reordered: 0 },
  );
  t.ok(result.ok, 'no deadline is missed', { problems });
  t.ok(result.acknowledged > 0 && result.keyUpdates > 0);
  t.ok(Object.keys(result.faults).length > 0, JSON.stringify(result.faults));
});
