/** Large flows, and reading the children of a parent. */
import type { FlowJob, Job } from 'bullmq';
import t from 'tap';
import { dataBytesMax, flowJobsMax } from '../../records/core/limits.js';
import { threadAtFullSize } from '../support/sizes.js';
import { application } from './application.js';
import { missedByScan } from './overlapping-steps.js';

function node(jobId: string, more: Partial<FlowJob> = {}): FlowJob {
  return { name: 'job', queueName: 'jobs', opts: { jobId }, ...more };
}

function flowOf(id: string, count: number, more: Partial<FlowJob> = {}): FlowJob {
  const children = Array.from({ length: count }, (_, index) => node(`${id}-${index}`, more));
  return node(id, { children });
}

t.test('a scan misses no child while others complete, go and come', async (t) => {
  const app = await application(t, { temporary: true, ...threadAtFullSize });
  const [queue, flows] = [app.queue(), app.flows()];
  const { job: parent } = await flows.add(flowOf('p', 300));
  const worker = app.worker(null);
  const change = (round: number) => async () => {
    await (await worker.getNextJob('token'))?.moveToCompleted(round, 'token', false);
    await queue.remove(`p-${100 + round}`);
    if (round % 3 === 0)
      await queue.add('late', {}, { parent: { id: 'p', queue: queue.qualifiedName } });
  };
  const changes = Array.from({ length: 30 }, (_, round) => change(round));
  t.same(await missedByScan(parent, 10, changes), []);
});

t.test('a cursor continues on another connection, also as text', async (t) => {
  const app = await application(t, { temporary: true, ...threadAtFullSize });
  await app.flows().add(flowOf('p', 25));
  const pages: string[][] = [];
  let cursor = '0';
  do {
    const parent = (await app.queue().getJob('p')) as Job;
    const page = await parent.getDependencies({
      unprocessed: { cursor: cursor as never, count: 10 },
    });
    pages.push(page.unprocessed ?? []);
    cursor = JSON.stringify(page.nextUnprocessedCursor);
  } while (cursor !== '0');
  t.same(
    pages.map(({ length }) => length),
    [10, 10, 5],
  );
  t.equal(new Set(pages.flat()).size, 25);
});

t.test('getFlow returns children whose ID or prefix has colons', async (t) => {
  const app = await application(t, { temporary: true, ...threadAtFullSize });
  const flows = app.flows();
  const children = [
    node('tenant:order:7', { children: [node('::')] }),
    node('x:y:z', { prefix: 'other:prefix' }),
    node('plain', { prefix: 'bull:jobs:a' }),
  ];
  await flows.add(node('p', { children }));
  const tree = await flows.getFlow({ id: 'p', queueName: 'jobs' });
  t.same(
    tree.children?.map((child) => [child?.job.prefix, child?.job.id, child?.children?.[0]?.job.id]),
    [
      ['bull:jobs:a', 'plain', undefined],
      ['bull', 'tenant:order:7', '::'],
      ['other:prefix', 'x:y:z', undefined],
    ],
  );
});

t.test('a bulk of flows with more jobs than one operation takes is added', async (t) => {
  const app = await application(t, { temporary: true, ...threadAtFullSize });
  const [queue, flows] = [app.queue(), app.flows()];
  const count = Math.ceil(flowJobsMax / 3) + 10;
  const ids = Array.from({ length: count }, (_, index) => `f${index}`);
  const trees = await flows.addBulk(ids.map((id) => flowOf(id, 2)));
  t.equal(trees.map(({ job }) => job.id).join(), ids.join());
  t.has(await queue.getJobCounts(), { 'waiting-children': count, waiting: 2 * count });
  await t.rejects(flows.addBulk([flowOf('small', 1), flowOf('large', flowJobsMax)]), {
    name: 'UnrecoverableError',
    message: /a flow may have at most 20000 jobs, got 20001/,
  });
  t.equal(await queue.getJob('small'), undefined);
});

t.test('a bulk of flows is atomic if it fits, and otherwise each flow is', async (t) => {
  const app = await application(t, { temporary: true, ...threadAtFullSize });
  const [queue, flows] = [app.queue(), app.flows()];
  const data = 'x'.repeat(dataBytesMax / 2);
  const invalid = node('bad', { children: [node('ok'), { ...node(''), opts: { priority: -1 } }] });
  const bulk = (count: number) => [
    ...Array.from({ length: count }, (_, index) => flowOf(`f${index}`, 2, { data })),
    invalid,
  ];
  await t.rejects(flows.addBulk(bulk(2)), { outcome: 'none', message: /^priority must/ });
  t.equal(await queue.count(), 0);
  await t.rejects(flows.addBulk(bulk(4)), { outcome: 'unknown', message: /its first 4 flows/ });
  t.has(await queue.getJobCounts(), { 'waiting-children': 4, waiting: 8 });
});

t.test('a parent whose failure is deferred does not count against a limiter', async (t) => {
  const app = await application(t, { temporary: true, ...threadAtFullSize });
  const [queue, flows] = [app.queue(), app.flows()];
  const child = { ...node(''), opts: { failParentOnFailure: true } };
  await flows.add(node('p', { children: [child] }));
  const job = await app.worker(null).getNextJob('token');
  await job?.moveToFailed(new Error('failed'), 'token');
  for (const jobId of ['a', 'b', 'c']) await queue.add('job', {}, { jobId });
  const limited = app.worker(null, { limiter: { max: 2, duration: 3_600_000 } });
  const claimed = [];
  for (let count = 0; count < 4; count += 1)
    claimed.push((await limited.getNextJob('token', { block: false }))?.id);
  t.same(claimed, ['p', 'a', 'b', undefined]);
});
