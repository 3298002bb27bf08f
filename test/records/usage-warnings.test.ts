/** Warnings about the use of locks and rate limiters. */
import { createRateLimitStore } from '../../records/keys/stores/index.js';
import { openRecords } from '../../records/open-records.js';
import { recordedWarnings } from '../support/recorded-warnings.js';
import { simulated } from './simulated.js';

const owner = { host: 'host', pid: 1, program: 'test' };

simulated('a callback that waits for its own lock is reported', async (t, jobs) => {
  const { logger, warnings } = recordedWarnings();
  const { locks } = openRecords(jobs.admin, logger, owner);
  void locks.request('nested', () => locks.request('nested', () => {}));
  await locks.request('long', () => jobs.cluster.sleep(65_000));
  t.same(warnings(/not reentrant/), [{ lock: 'nested' }]);
  t.same(warnings(/was lost/), []);
});

simulated('a lock that is lost during an outage is reported', async (t, jobs) => {
  const { logger, warnings } = recordedWarnings();
  const { locks } = openRecords(jobs.admin, logger, owner);
  const fence = await locks.request('cut off', { leaseMs: 1000 }, async (lock) => {
    for (const id of ['n1', 'n2', 'n3']) jobs.cluster.node(id).pause(3000);
    await jobs.cluster.sleep(2000);
    return lock.fence;
  });
  t.same(warnings(/was lost/), [{ lock: 'cut off', fence }]);
});

simulated('limiters share counters only with an explicit prefix', async (t, jobs) => {
  const records = jobs.outside();
  const first = await createRateLimitStore(records);
  // The factory must reject, because express-rate-limit catches an error of `init`.
  await t.rejects(createRateLimitStore(records), {
    code: 'CONFIG_INVALID',
    message: /pass a prefix/,
  });
  const login = await createRateLimitStore(records, { prefix: 'login/' });
  const shared = await createRateLimitStore(records, { prefix: 'rate-limit/' });
  const hits: number[] = [];
  for (const store of [first, login, shared]) {
    store.init({ windowMs: 60_000 });
    hits.push((await store.increment('ada')).totalHits);
  }
  t.same(hits, [1, 1, 2]);
});
