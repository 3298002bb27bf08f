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
  const limit = async (windowMs: number, options = {}) =>
    (await createRateLimitStore(records, options)).init({ windowMs });
  await limit(1000);
  await limit(2000);
  await t.rejects(limit(2000), { code: 'CONFIG_INVALID', message: /pass a prefix/ });
  for (const prefix of ['login/', 'rate-limit/']) await limit(2000, { prefix });
});
