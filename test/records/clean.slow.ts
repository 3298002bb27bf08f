/** How far `queue.clean` searches. */
import t from 'tap';
import { stepsMax } from '../../records/core/limits.js';
import { application, bulkOf } from './application.js';

const hourMs = 3_600_000;

t.test('the search of waiting jobs ends after as many young ones as the limit', async (t) => {
  const queue = (await application(t)).queue();
  const addOld = (jobId: string, delay = 0) => queue.add('old', {}, { jobId, delay, timestamp: 1 });
  await addOld('front');
  await queue.addBulk(bulkOf(2 * stepsMax));
  await addOld('back');
  t.same(await queue.clean(hourMs, 10, 'wait'), ['front']);
  t.same(await queue.clean(hourMs, 2 * stepsMax + 1, 'wait'), ['back']);
  t.equal(await queue.getWaitingCount(), 2 * stepsMax);

  await queue.addBulk(bulkOf(2 * stepsMax).map((job) => ({ ...job, opts: { delay: hourMs } })));
  await addOld('late', Date.now() + 2 * hourMs);
  t.same(await queue.clean(hourMs, 10, 'delayed'), ['late']);
});
