/** Fills a small volume with jobs, and works them off. Its argument is the data directory. */
import assert from 'node:assert/strict';
import { until } from '../support/embedded-cluster.js';
import { application } from './application.js';

const [directory = ''] = process.argv.slice(2);
const t = { teardown() {} };
const data = 'x'.repeat(50_000);

const first = await application(t, { directory });
const producer = first.queue();
let added = 0;
await assert.rejects(
  async () => {
    for (; ; added += 1) await producer.add('job', data, { removeOnComplete: true });
  },
  { code: 'RESOURCE_EXHAUSTED', outcome: 'none', message: /disk space.*queue\.clean\(\)/ },
);
assert.ok(added > 100, `${added} jobs were added`);
await first.close();

const second = await application(t, { directory });
const queue = second.queue();
assert.equal(await queue.count(), added);
assert.equal(await second.loglog.locks.request('name', () => 'held'), 'held');
let completed = 0;
second.worker((job) => job.log('done'), { concurrency: 8 }).on('completed', () => (completed += 1));
await until('the backlog is worked off', () => completed === added);
// Several times the volume.
for (let more = 0; more < 3 * added; more += 1) {
  const add = () =>
    queue.add('job', data, { removeOnComplete: true }).then(
      () => true,
      () => false,
    );
  await until('a job is accepted', add);
}
await until('those are completed', () => completed === 4 * added);
await second.close();
