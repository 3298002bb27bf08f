/** Random uses of BullMQ's public API. A step is drawn once, and can then run on any backend. */
import { setTimeout as sleep } from 'node:timers/promises';
import type {
  FlowJob,
  FlowProducer,
  Job,
  JobNode,
  JobsOptions,
  JobType,
  Queue,
  Worker,
} from 'bullmq';
import type { Dice } from '../../testing/seeded-random.js';
import { missedByScan, randomBurst } from './overlapping-steps.js';

export const queueNames = ['a', 'b'] as const;

/** What a run does more often than the others. */
export const themes = [
  'mixed',
  'overlap',
  'schedulers',
  'limits',
  'cursors',
  'ids',
  'deduplication',
] as const;

export type Theme = (typeof themes)[number];

const unusualIds = [
  'tenant:order:7',
  '::',
  'a:b',
  'é😀\u0000 "',
  '007',
  '1e3',
  '-0',
  '12',
  '__proto__',
  'constructor',
  '',
  'x'.repeat(900),
];

export function deduplicationIds(theme: Theme): string[] {
  return theme === 'ids' ? ['__proto__', 'é:1'] : ['x', 'y'];
}

export interface Side {
  readonly flows: FlowProducer;
  readonly queues: Record<string, Queue>;
  /** Without processors: the steps claim and finish jobs. */
  readonly workers: Record<string, Worker>;
}

export interface Overview {
  /** The IDs of the jobs of each queue, by state. */
  readonly listing: Record<string, Record<string, string[]>>;
  /** The ID of the latest job of each scheduler. */
  readonly latest: ReadonlySet<string>;
}

export interface Step {
  readonly what: string;
  run(side: Side): Promise<unknown>;
}

const hourMs = 3_600_000;
const token = 'token';

/** Redis splits an ID with colons into the queue's name and a shorter ID, so a job is described by its whole key. */
function treeOf(node: JobNode | undefined): string {
  if (node === undefined) return 'missing';
  const children = (node.children ?? []).map(treeOf).sort();
  return `${node.job.queueQualifiedName}:${node.job.id} [${children.join()}]`;
}

function claim(worker: Worker): Promise<Job | undefined> {
  // A worker that has met the rate limit would not ask again for an hour.
  Object.assign(worker, { limitUntil: 0 });
  return worker.getNextJob(token, { block: false });
}

export function randomStep(
  dice: Dice,
  { listing, latest }: Overview,
  number: number,
  theme: Theme,
): Step {
  const { pick } = dice;
  const weight = (usual: number, more: Partial<Record<Theme, number>>) => more[theme] ?? usual;
  const schedulerId = () =>
    pick(theme === 'ids' ? unusualIds : theme === 'schedulers' ? ['s', 's', 't'] : ['s', 't']);
  const sometimes = <Value extends object>(oneIn: number, value: Value): Partial<Value> =>
    dice.below(oneIn) === 0 ? value : {};
  const name = pick(queueNames);
  const states = Object.fromEntries(
    Object.entries(listing[name] ?? {}).sort(([a], [b]) => a.localeCompare(b)),
  );
  const idIn = (...wanted: string[]): string => {
    const ids = wanted.flatMap((state) => states[state] ?? []);
    const candidates = ids.length > 0 && dice.below(8) > 0 ? ids : Object.values(states).flat();
    return candidates.length > 0 ? pick(candidates) : 'missing';
  };
  const keep = () => pick([true, 1, 3, { age: 2 }, { age: 5, count: 2 }]);
  const options = (): JobsOptions => ({
    ...sometimes(theme === 'deduplication' ? 2 : 4, { delay: 100 * dice.below(30) }),
    ...sometimes(4, { priority: 1 + dice.below(3) }),
    ...sometimes(6, { lifo: true }),
    ...sometimes(3, { attempts: 2 + dice.below(2), ...sometimes(2, { backoff: 700 }) }),
    ...sometimes(6, { removeOnComplete: keep() }),
    ...sometimes(6, { removeOnFail: keep() }),
    ...sometimes(6, { keepLogs: 2 }),
  });
  const deduplication = () => ({
    id: pick(deduplicationIds(theme)),
    ...pick([
      {},
      { ttl: hourMs },
      { ttl: hourMs, extend: true },
      { replace: true },
      { reschedule: true },
      { ttl: hourMs, replace: true },
      { ttl: hourMs, replace: true, extend: true },
      { ttl: hourMs, keepLastIfActive: true, extend: true },
      { extend: true },
      { keepLastIfActive: true },
      { keepLastIfActive: true, replace: true },
    ]),
  });
  const onFailure = () =>
    theme === 'limits' && dice.below(2) === 0
      ? { failParentOnFailure: true }
      : pick([
          {},
          { failParentOnFailure: true },
          { continueParentOnFailure: true },
          { ignoreDependencyOnFailure: true },
          { removeDependencyOnFailure: true },
        ]);
  const flow = (id: string, depth: number): FlowJob => ({
    name: 'node',
    queueName: pick(queueNames),
    data: { id },
    opts: { ...options(), ...(depth > 0 && onFailure()), jobId: id },
    children: Array.from({ length: depth > 1 ? 0 : 1 - depth + dice.below(2) }, (_, index) =>
      flow(`${id}-${index}`, depth + 1),
    ),
  });
  // No ID has colons: Redis would skip such a child when it removes a tree, and not release such a parent.
  const wideFlow = (): FlowJob => ({
    ...flow(`w${number}`, 0),
    children: Array.from({ length: 3 + dice.below(4) }, (_, index) =>
      flow(
        theme === 'ids'
          ? `${pick(['é😀', '0', '__proto__'])}${number}-${index}`
          : `w${number}-${index}`,
        2,
      ),
    ),
  });
  const step = <const Arguments extends unknown[]>(
    what: string,
    given: Arguments,
    run: (
      on: { queue: Queue; worker: Worker; side: Side },
      ...given: Arguments
    ) => Promise<unknown>,
  ): Step => ({
    what: `${name}: ${what} ${JSON.stringify(given)}`,
    run: (side) =>
      run(
        { queue: side.queues[name] as Queue, worker: side.workers[name] as Worker, side },
        ...structuredClone(given),
      ),
  });
  const onJob = <const Arguments extends unknown[]>(
    what: string,
    id: string,
    given: Arguments,
    run: (job: Job, ...given: Arguments) => Promise<unknown>,
  ): Step =>
    step(`${what} ${id}`, given, async ({ queue, worker }, ...rest) => {
      const json = await worker.getBackend().getJobData(id);
      const Class = (await queue.getJob(id))?.constructor as typeof Job | undefined;
      return json && Class && run(Class.fromJSON(worker, json, id), ...rest);
    });
  const failure = (): Error => Object.assign(new Error(`failure ${number}`), { stack: 'stack' });
  // Redis releases several parents in another order.
  const parents = Object.entries(listing).flatMap(([other, ids]) =>
    other === name ? [] : ids['waiting-children'],
  );
  const canDrain = parents.length < 2;
  // Redis never removes the last job of a scheduler that has ended.
  const lastJobs = [...(states.completed ?? []), ...(states.failed ?? [])].filter((id) =>
    latest.has(id),
  );
  const canClean = (state: string) => !states[state]?.some((id) => lastJobs.includes(id));
  const removableId = (...wanted: string[]): string => {
    const id = idIn(...wanted);
    return lastJobs.includes(id) ? 'missing' : id;
  };
  // Redis orders the jobs that were moved to the front of one priority by their IDs.
  const isAlone = states.prioritized?.length === 0;
  const anyToken = () => (dice.below(12) === 0 ? 'another' : token);
  const choices: [weight: number, make: () => Step][] = [
    [
      weight(10, { schedulers: 2, limits: 3, deduplication: 2 }),
      () =>
        step(
          'add',
          [options()],
          async ({ queue }, o) => (await queue.add('job', { number }, o)).id,
        ),
    ],
    [
      weight(3, { ids: 20 }),
      () =>
        step(
          'add',
          [{ ...options(), jobId: pick(theme === 'ids' ? unusualIds : ['one', 'two']) }],
          async ({ queue }, o) => (await queue.add('named', { number }, o)).id,
        ),
    ],
    [
      weight(6, { deduplication: 60 }),
      () =>
        step(
          'add',
          [{ ...options(), deduplication: deduplication() }],
          async ({ queue }, o) => (await queue.add('once', { number }, o)).id,
        ),
    ],
    [
      2,
      () =>
        step('addBulk', [options(), options()], async ({ queue }, ...each) =>
          (await queue.addBulk(each.map((opts) => ({ name: 'bulk', data: {}, opts })))).map(
            ({ id }) => id,
          ),
        ),
    ],
    [
      weight(4, { limits: 10, schedulers: 0, deduplication: 1 }),
      () =>
        step(
          'flow',
          [flow(`f${number}`, 0)],
          async ({ side }, root) => (await side.flows.add(root)).job.id,
        ),
    ],
    [
      2,
      () =>
        step(
          'add child',
          [idIn('active'), { ...options(), ...onFailure() }],
          async ({ queue }, id, o) => {
            const parent = { id, queue: queue.qualifiedName };
            return (await queue.add('child', {}, { ...o, parent })).id;
          },
        ),
    ],
    [26, () => step('claim', [], async ({ worker }) => (await claim(worker))?.id)],
    [
      14,
      () =>
        onJob(
          'complete',
          idIn('active'),
          [anyToken(), dice.below(2) === 0],
          async (job, t, next) =>
            ((await job.moveToCompleted({ number }, t, next)) as unknown[] | undefined)?.[1] ||
            undefined,
        ),
    ],
    [
      weight(9, { limits: 25 }),
      () =>
        onJob('fail', idIn('active'), [], async (job) => {
          // Redis promotes delayed jobs even when it refuses a retry.
          if (await job.isActive()) await job.moveToFailed(failure(), token);
        }),
    ],
    [
      2,
      () =>
        onJob('moveToDelayed', idIn('active'), [], (job) =>
          job.moveToDelayed(Date.now() + 900, token),
        ),
    ],
    [
      2,
      () =>
        onJob(
          'moveToWait',
          idIn('active'),
          [],
          async (job) => (job.priority === 0 || isAlone) && (await job.moveToWait(token)) > 0,
        ),
    ],
    [
      2,
      () =>
        onJob('moveToWaitingChildren', idIn('active'), [], (job) =>
          job.moveToWaitingChildren(token),
        ),
    ],
    [
      2,
      () =>
        step('stall', [idIn('active')], async ({ worker }, id) => {
          const backend = worker.getBackend();
          await backend.extendLock(id, token, 1);
          const stalled = [];
          // Redis marks jobs in one check, and moves them in the next.
          for (let check = 0; check < 2; check += 1)
            stalled.push(...(await sleep(5).then(() => backend.moveStalledJobsToWait())));
          return stalled;
        }),
    ],
    [
      weight(2, { schedulers: 15 }),
      () => onJob('promote', idIn('delayed'), [], (job) => job.promote()),
    ],
    [
      2,
      () =>
        onJob('changeDelay', idIn('delayed'), [100 * dice.below(20)], (job, ms) =>
          job.changeDelay(ms),
        ),
    ],
    [
      2,
      () =>
        onJob(
          'changePriority',
          idIn('waiting', 'prioritized'),
          [{ priority: dice.below(3), lifo: dice.below(2) === 0 }],
          (job, o) => job.changePriority({ ...o, lifo: o.lifo && (o.priority === 0 || isAlone) }),
        ),
    ],
    [
      3,
      () =>
        onJob(
          'retry',
          idIn('failed', 'completed'),
          [pick(['failed', 'completed'] as const)],
          (job, state) => job.retry(state),
        ),
    ],
    [2, () => onJob('updateData', idIn(), [], (job) => job.updateData({ changed: number }))],
    [2, () => onJob('updateProgress', idIn('active'), [], (job) => job.updateProgress({ number }))],
    [3, () => onJob('log', idIn('active'), [], (job) => job.log(`row ${number}`))],
    [
      1,
      () => onJob('clearLogs', idIn('active'), [dice.below(2)], (job, rows) => job.clearLogs(rows)),
    ],
    [
      4,
      () =>
        step('remove', [removableId(), dice.below(3) > 0], ({ queue }, id, removeChildren) =>
          queue.remove(id, { removeChildren }),
        ),
    ],
    [
      1,
      () =>
        onJob('removeUnprocessedChildren', idIn('waiting-children'), [], (job) =>
          job.removeUnprocessedChildren(),
        ),
    ],
    [
      1,
      () =>
        onJob(
          'removeChildDependency',
          idIn(),
          [],
          async (job) => job.parent && job.removeChildDependency(),
        ),
    ],
    [
      1,
      () =>
        step('removeDeduplicationKey', [pick(deduplicationIds(theme))], ({ queue }, id) =>
          queue.removeDeduplicationKey(id),
        ),
    ],
    [1, () => step('pause', [], ({ queue }) => queue.pause())],
    [3, () => step('resume', [], ({ queue }) => queue.resume())],
    [
      1,
      () =>
        step('setGlobalConcurrency', [2 + dice.below(20)], ({ queue }, n) =>
          queue.setGlobalConcurrency(n),
        ),
    ],
    [
      1,
      () =>
        step('setGlobalRateLimit', [5 + dice.below(20)], ({ queue }, n) =>
          queue.setGlobalRateLimit(n, hourMs),
        ),
    ],
    [
      weight(2, { limits: 10 }),
      () => step('removeRateLimitKey', [], ({ queue }) => queue.removeRateLimitKey()),
    ],
    [1, () => step('promoteJobs', [], ({ queue }) => queue.promoteJobs())],
    [
      1,
      () =>
        step('retryJobs', [pick(['failed', 'completed'] as const)], ({ queue }, state) =>
          queue.retryJobs({ state }),
        ),
    ],
    [
      2,
      () =>
        step(
          'clean',
          [
            100 * dice.below(30),
            pick(['completed', 'failed', 'wait', 'delayed', 'prioritized'] as const),
          ],
          async ({ queue }, grace, state) =>
            canClean(state) && (await queue.clean(grace, 0, state)).sort(),
        ),
    ],
    [
      1,
      () =>
        step(
          'drain',
          [dice.below(2) === 0],
          async ({ queue }, delayed) => canDrain && queue.drain(delayed),
        ),
    ],
    [
      weight(3, { schedulers: 20, ids: 8 }),
      () =>
        step(
          'upsertJobScheduler',
          [
            schedulerId(),
            pick([
              { every: 1000 },
              { every: 3000, limit: 3 },
              { every: 2000, offset: 300 },
              { pattern: '*/2 * * * * *' },
              { pattern: '*/2 * * * * *', limit: 2, tz: 'Asia/Kolkata' },
              { every: 1000, offset: 500 },
              { every: 1000, startDate: Date.now() + 2000 },
              { every: 2000, endDate: Date.now() + 5000 },
            ]),
            pick([{}, { data: { number } }, { opts: { priority: 2 } }]),
          ],
          async ({ queue }, id, repeat, template) =>
            (await queue.upsertJobScheduler(id, repeat, template))?.id,
        ),
    ],
    [
      weight(1, { schedulers: 6, ids: 3 }),
      () =>
        step('removeJobScheduler', [schedulerId()], ({ queue }, id) =>
          queue.removeJobScheduler(id),
        ),
    ],
    [
      weight(0, { schedulers: 4 }),
      () =>
        step(
          'run a scheduler ahead, and create it again',
          [2 + dice.below(3)],
          async ({ queue, worker }, runs) => {
            const upsert = () => queue.upsertJobScheduler('ahead', { every: 5000, offset: 100 });
            await upsert();
            for (let run = 0; run < runs; run += 1) {
              await queue.promoteJobs();
              await claim(worker);
            }
            await queue.removeJobScheduler('ahead');
            return (await upsert())?.id;
          },
        ),
    ],
    [
      weight(0, { limits: 15 }),
      () =>
        step(
          'fail a child under the limiter',
          [onFailure()],
          async ({ queue, worker, side }, o) => {
            const node = { name: 'node', queueName: name };
            const children = [{ ...node, opts: { ...o, jobId: `l${number}-0`, lifo: true } }];
            await side.flows.add({ ...node, opts: { jobId: `l${number}` }, children });
            await queue.removeRateLimitKey();
            await (await claim(worker))?.moveToFailed(failure(), token);
            const claimed = [];
            for (let count = 0; count < 4; count += 1) claimed.push((await claim(worker))?.id);
            return claimed;
          },
        ),
    ],
    [
      weight(1, { overlap: 40 }),
      () => {
        const burst = randomBurst(dice, { jobId: removableId(), canDrain, options });
        return step(`without waiting, ${burst.what}`, [], ({ queue }) => burst.run(queue));
      },
    ],
    [
      weight(0, { cursors: 8, ids: 4, limits: 2 }),
      () =>
        step('flows', [wideFlow(), flow(`f${number}`, 1)], async ({ side }, ...roots) =>
          (await side.flows.addBulk(roots)).map(({ job }) => job.id),
        ),
    ],
    [
      weight(1, { cursors: 20 }),
      () =>
        step(
          'scan',
          [
            idIn('waiting-children'),
            1 + dice.below(2),
            [removableId('waiting'), removableId('waiting')],
          ],
          async ({ queue, worker }, id, count, removed) => {
            const parent = await queue.getJob(id);
            const complete = async () =>
              (await claim(worker))?.moveToCompleted(number, token, false);
            const removals = removed.map((child) => () => queue.remove(child));
            // Redis orders the jobs that finish in one millisecond by their IDs, so only one does.
            return parent && missedByScan(parent, count, [complete, ...removals]);
          },
        ),
    ],
    [
      weight(0, { ids: 3 }),
      () =>
        step(
          'getFlow with colons',
          [`${pick(['t:o:', '::'])}${number}`],
          async ({ queue, side }, jobId) => {
            const id = `c${number}`;
            const children = [{ name: 'node', queueName: name, opts: { jobId } }];
            await side.flows.add({ name: 'node', queueName: name, opts: { jobId: id }, children });
            const tree = treeOf(await side.flows.getFlow({ id, queueName: name }));
            await queue.remove(jobId);
            return tree;
          },
        ),
    ],
    [
      weight(1, { ids: 10, cursors: 5 }),
      () =>
        step('getFlow', [idIn('waiting-children')], async ({ side }, id) =>
          treeOf(await side.flows.getFlow({ id, queueName: name })),
        ),
    ],
    [
      3,
      () =>
        step(
          'getJobs',
          [
            Array.from(
              { length: 3 },
              () =>
                pick([
                  'paused',
                  'waiting',
                  'active',
                  'delayed',
                  'prioritized',
                  'repeat',
                ]) as JobType,
            ),
            pick([0, 0, 1, -2, 50]),
            pick([-1, -1, -2, 0, 3]),
            dice.below(3) > 0,
          ],
          async ({ queue }, ...range) => (await queue.getJobs(...range)).map(({ id }) => id),
        ),
    ],
  ];
  return pick(choices.flatMap(([weight, make]) => Array.from({ length: weight }, () => make)))();
}
