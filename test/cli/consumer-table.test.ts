/** The consumers in the output of `loglog status`. */
import t from 'tap';
import { consumerLines } from '../../cli/shared/consumer-table.js';

t.test('a cursor that retention has passed has no ordinary lag', async (t) => {
  const row = { log: null, name: 'mailer', offset: 0, lagBytes: 100, oldestWaitMs: 5000 };
  const rows = [row, { ...row, name: 'export', firstOffset: 4096 }];
  const [, , ordinary, passed] = consumerLines({ rows, unchecked: [] });
  t.match(ordinary, /^mailer +\(default\) +0 +100 B +5/);
  t.match(passed, /^export +\(default\) +0 +missed entries +-$/);
});
