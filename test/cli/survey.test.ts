import t from 'tap';
import { furthestOf } from '../../cli/commands/survey.js';
import type { VerifyReport } from '../../index.js';

const log = (nodeId: string, lastTerm: number, endOffset: number, ok = true): VerifyReport => ({
  ok,
  nodeId,
  lastTerm,
  endOffset,
  clusterId: 'c',
  clusterName: 'test',
  lineage: 1,
  segments: 1,
  bytes: endOffset,
  batches: 1,
  entries: 1,
  chain: '',
  committedOffset: 0,
  missingMachines: [],
  isPartial: false,
  problems: ok ? [] : [{ file: 'log', offset: 0, reason: 'damaged' }],
  notes: [],
});

const namesOf = (logs: readonly VerifyReport[]) => furthestOf(logs).map(({ nodeId }) => nodeId);

t.test('the last term decides, then the end, and a corrupt log does not count', async (t) => {
  t.same(namesOf([log('n1', 3, 900), log('n2', 4, 500), log('n3', 4, 400)]), ['n2']);
  t.same(namesOf([log('n1', 4, 500), log('n2', 4, 500), log('n3', 5, 900, false)]), ['n1', 'n2']);
  t.same(namesOf([log('n1', 4, 500, false)]), []);
});

t.test(
  'a partial copy does not count, but a log that was trimmed past a snapshot does',
  async (t) => {
    const lacking = { ...log('n2', 4, 900, false), missingMachines: ['streams'] };
    t.same(namesOf([log('n1', 3, 500), { ...lacking, isPartial: true }]), ['n1']);
    t.same(namesOf([log('n1', 3, 500), lacking]), ['n2']);
  },
);

t.test('logs of different clusters or lineages are not compared', async (t) => {
  const other = { ...log('n2', 4, 500), lineage: 2 };
  t.throws(() => furthestOf([log('n1', 3, 900), other]), { code: 'WRONG_CLUSTER' });
});
