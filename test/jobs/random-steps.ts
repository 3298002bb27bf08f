/** Random uses of BullMQ's public API. A step is drawn once, and can then run on any backend. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { FlowJob, FlowProducer, Job, JobsOptions, Queue, Worker } from 'bullmq';
import type { Dice } from '../../testing/seeded-random.js';

export const queueNames = ['a', 'b'] as const;

export interface Side {
  readonly flows: FlowProducer;
  readonly queues: Record<string, Queue>;
  /** Without processors: the steps claim and finish jobs. */
  readonly workers: Record<string, Worker>;
}

/** The IDs of the jobs of each queue, by state. */
export type Listing = Record<string, Record<string, string[]>>;

export interface Step {
  readonly what: string;
  run(side: Side): Promise<unknown>;
}

const hourMs = 3_600_000;
const token = 'token';

export function randomStep(dice: Dice, listing: Listing, number: number): Step {
  const { pick } = dice;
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
    ...sometimes(4, { delay: 100 * dice.below(30) }),
    ...sometimes(4, { priority: 1 + dice.below(3) }),
    ...sometimes(6, { lifo: true }),
    ...sometimes(3, { attempts: 2 + dice.below(2), ...sometimes(2, { backoff: 700 }) }),
    ...sometimes(6, { removeOnComplete: keep() }),
    ...sometimes(6, { removeOnFail: keep() }),
    ...sometimes(6, { keepLogs: 2 }),
  });
  const deduplication = () => ({
    id: pick(['x', 'y']),
    ...pick([
      {},
      { ttl: hourMs },
      { ttl: hourMs, extend: true },
      { replace: true },
      { reschedule: true },
      { keepLastIfActive: true },
      { keepLastIfActive: true, replace: true },
    ]),
  });
  const onFailure = () =>
    pick([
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
  // Redis would drain the job of a scheduler, and so end it. It also releases several parents in another order.
  const parents = Object.entries(listing).flatMap(([other, ids]) =>
    other === name ? [] : ids['waiting-children'],
  );
  const canDrain = parents.length < 2 && !states.waiting?.some((id) => id.startsWith('repeat:'));
  // Redis orders the jobs that were moved to the front of one priority by their IDs.
  const isAlone = states.prioritized?.length === 0;
  const anyToken = () => (dice.below(12) === 0 ? 'another' : token);
  const choices: [weight: number, make: () => Step][] = [
    [
      10,
      () =>
        step(
          'add',
          [options()],
          async ({ queue }, o) => (await queue.add('job', { number }, o)).id,
        ),
    ],
    [
      3,
      () =>
        step(
          'add',
          [{ ...options(), jobId: pick(['one', 'two']) }],
          async ({ queue }, o) => (await queue.add('named', { number }, o)).id,
        ),
    ],
    [
      6,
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
      4,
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
    [
      26,
      () =>
        step(
          'claim',
          [],
          async ({ worker }) => (await worker.getNextJob(token, { block: false }))?.id,
        ),
    ],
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
      9,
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
    [2, () => onJob('promote', idIn('delayed'), [], (job) => job.promote())],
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
        step('remove', [idIn(), dice.below(3) > 0], ({ queue }, id, removeChildren) =>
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
        step('removeDeduplicationKey', [pick(['x', 'y'])], ({ queue }, id) =>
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
    [2, () => step('removeRateLimitKey', [], ({ queue }) => queue.removeRateLimitKey())],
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
          async ({ queue }, grace, state) => (await queue.clean(grace, 0, state)).sort(),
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
      3,
      () =>
        step(
          'upsertJobScheduler',
          [
            pick(['s', 't']),
            pick([
              { every: 1000 },
              { every: 3000, limit: 3 },
              { every: 2000, offset: 300 },
              { pattern: '*/2 * * * * *' },
            ]),
            pick([{}, { data: { number } }, { opts: { priority: 2 } }]),
          ],
          async ({ queue }, id, repeat, template) =>
            (await queue.upsertJobScheduler(id, repeat, template))?.id,
        ),
    ],
    [
      1,
      () =>
        step('removeJobScheduler', [pick(['s', 't'])], ({ queue }, id) =>
          queue.removeJobScheduler(id),
        ),
    ],
  ];
  return pick(choices.flatMap(([weight, make]) => Array.from({ length: weight }, () => make)))();
}
