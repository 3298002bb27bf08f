import t from 'tap';
import type { LogRecord } from '../../../server/log/catalogue.js';
import { isAheadOf } from '../../../server/offline/surviving-log.js';
import { planRecovery } from '../../../server/offline/recovery-plan.js';

const three = ['n1', 'n2', 'n3'];
const registered = { name: 'a', key: 'old', location: 'logs/old', isRegistered: true };
const recovered = { name: 'a', key: 'new', location: 'logs/new', isRegistered: false };

function record(holders: string[], state: LogRecord['state'] = 'ready'): LogRecord {
  const fixed = { revision: 1, changedMs: 1, epoch: 1, identity: null, retention: {} };
  return { ...fixed, key: 'old', name: 'a', state, replicaCount: 3, target: holders, holders };
}

for (const [title, voters, catalogue, replicas, lost, others] of [
  ['on the same voters', three, [record(['n3', 'n1', 'n2'])], [registered], [registered], []],
  ['only on the survivor', three, [record(['n1'])], [registered], [], []],
  ['with a learner', three, [record(['n1', 'n2', 'n4'])], [registered], [], ['a']],
  ['on three of five voters', [...three, 'n4', 'n5'], [record(three)], [registered], [], ['a']],
  ['without a replica here', three, [record(three)], [], [], ['a']],
  ['newer than the catalogue', three, [], [registered], [], ['a']],
  ['deleted', three, [record(three, 'deleted')], [registered], [], []],
  ['recovered by an interrupted run', ['n1'], [record(three)], [recovered], [recovered], []],
  ['left by an earlier run', ['n1'], [record(three)], [registered], [], ['a']],
] as const) {
  t.test(`a log that is ${title}`, async (t) => {
    t.strictSame(planRecovery('n1', { voters, catalogue }, replicas), { lost, others });
  });
}

t.test(
  'a store with the lineage from before a migration is compared with the machine log',
  async (t) => {
    const log = {
      endOffset: 100,
      role: { holds: 'machines', copied: { lineage: 2, sourceLineage: 1 } },
    } as const;
    const store = { path: 'store', applied: 101, lineage: 1, wasAhead: false };
    t.ok(isAheadOf(store, log, 2));
    t.notOk(isAheadOf({ ...store, applied: 100 }, log, 2));
    t.notOk(isAheadOf(store, log, 3), 'a later recovery has given its commands up');
  },
);
