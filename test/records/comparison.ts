/** Runs the same random steps on Redis and on LogLog, and compares results, jobs and events after each. */
import { isDeepStrictEqual } from 'node:util';
import type { BackendFactory, IQueueBackend, Job, JobType } from 'bullmq';
import { FlowProducer, Queue, Worker } from 'bullmq';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import type { Overview, Side, Theme } from './random-steps.js';
import { deduplicationIds, queueNames, randomStep } from './random-steps.js';

const states: JobType[] = [
  'waiting',
  'prioritized',
  'delayed',
  'active',
  'waiting-children',
  'completed',
  'failed',
];

function openSide(
  prefix: string,
  theme: Theme,
  connection: object,
  factory?: BackendFactory<IQueueBackend, unknown>,
): Side {
  const options = { prefix, connection };
  const backend = factory as never;
  const settings = {
    name: 'worker',
    lockDuration: 3_600_000,
    stalledInterval: 1,
    metrics: { maxDataPoints: 5 },
    ...(theme === 'limits' && { limiter: { max: 3, duration: 3_600_000 } }),
  };
  const each = <Made>(make: (name: string) => Made) =>
    Object.fromEntries(queueNames.map((name) => [name, make(name)]));
  return {
    flows: new FlowProducer(options, backend),
    queues: each((name) => new Queue(name, options, backend)),
    workers: each((name) => new Worker(name, null, { ...options, ...settings }, backend)),
  };
}

async function describeJob(queue: Queue, job: Job): Promise<object> {
  const { processed, ignored, unprocessed = [], failed = [] } = await job.getDependencies();
  const children = { processed, ignored, unprocessed: unprocessed.sort(), failed: failed.sort() };
  return { ...job.toJSON(), toKey: undefined, children, ...(await queue.getJobLogs(job.id ?? '')) };
}

/** While Redis removes a tree, it moves each parent to `waiting` before it removes that too. It takes children in no particular order. */
function withoutReleaseOfRemoved(events: string[][]): string[] {
  const removed = new Set(events.filter(([name]) => name === 'removed').map(([, , id]) => id));
  const lines = events
    .filter(([name, , id]) => name !== 'waiting' || !removed.has(id))
    .map((event) => event.join(' ').replace(/^(removed .* prev wait)ing-children$/, '$1'));
  return removed.size > 0 ? lines.sort() : lines;
}

/** Everything that a user can see of a queue, and its events since the last call. */
async function observe(queue: Queue, theme: Theme, lastEventIds: Map<Queue, string>) {
  const listing: Record<string, string[]> = {};
  const jobs: Record<string, object> = {};
  await Promise.all(
    states.map(async (state) => {
      const found = await queue.getJobs([state], 0, -1, true);
      const ids = found.map(({ id }) => id ?? '');
      // Redis orders the parents of one flow by their IDs.
      listing[state] = state === 'waiting-children' ? ids.sort() : ids;
      await Promise.all(
        found.map(async (job) => (jobs[`#${job.id}`] = await describeJob(queue, job))),
      );
    }),
  );
  // A marker, so that the read need not wait for events.
  await queue.getBackend().publishEvent({ event: 'marker' }, 10_000);
  const read = await queue.getBackend().readEvents(lastEventIds.get(queue) ?? '0', 1000);
  const entries = read?.[0]?.[1] ?? [];
  lastEventIds.set(queue, entries.at(-1)?.[0] ?? '0');
  const [counts, priorities, schedulers, metrics, isMaxed, deduplicated, ttl] = await Promise.all([
    queue.getJobCounts(),
    queue.getCountsPerPriority([0, 1, 2, 3]),
    queue.getJobSchedulers(0, -1, true),
    queue.getMetrics('completed'),
    queue.isMaxed(),
    Promise.all(deduplicationIds(theme).map((id) => queue.getDeduplicationJobId(id))),
    queue.getRateLimitTtl(),
  ]);
  const events = withoutReleaseOfRemoved(entries.map(([, fields]) => fields.slice(1)).slice(0, -1));
  return {
    listing,
    events,
    jobs,
    counts,
    priorities,
    schedulers,
    metrics,
    isMaxed,
    deduplicated,
    ttl: Math.min(ttl, 1),
  };
}

/** The path to the first difference, and both values there. */
function difference(redis: unknown, loglog: unknown, path = ''): string | undefined {
  if (isDeepStrictEqual(redis, loglog)) return undefined;
  if ([redis, loglog].every((value) => value?.constructor === Object)) {
    const [one, other] = [redis, loglog] as Record<string, unknown>[];
    for (const key of Object.keys({ ...one, ...other })) {
      const found = difference(one?.[key], other?.[key], `${path}.${key}`);
      if (found !== undefined) return found;
    }
    return undefined;
  }
  return `${path}\n  Redis:  ${JSON.stringify(redis)}\n  LogLog: ${JSON.stringify(loglog)}`;
}

/** Describes the first difference, if there is one. */
export async function compare(
  theme: Theme,
  seed: number,
  steps: number,
  redis: object,
  factory: BackendFactory<IQueueBackend, unknown>,
): Promise<string | undefined> {
  const dice = diceOf(seededRandom(seed));
  const prefix = theme === 'ids' ? `{é}:${theme}:${seed}` : `${theme}${seed}`;
  const sides = [openSide(prefix, theme, redis), openSide(prefix, theme, {}, factory)];
  const lastEventIds = new Map<Queue, string>();
  const { now } = Date;
  let nowMs = Date.UTC(2020, 0, 1);
  Date.now = () => nowMs;
  let overview: Overview = { listing: {}, latest: new Set() };
  try {
    await Promise.all(
      sides.flatMap(({ queues }) => Object.values(queues).map((queue) => queue.getVersion())),
    );
    for (let number = 0; number < steps; number += 1) {
      nowMs += 1 + (dice.below(40) === 0 ? dice.below(150_000) : dice.below(400));
      const step = randomStep(dice, overview, number, theme);

      const [expected, actual] = await Promise.all(
        sides.map(async (side) => {
          const result = await step
            .run(side)
            .catch((error: Error) => `${error.name}: ${error.message}`);
          const [a, b] = await Promise.all(
            Object.values(side.queues).map((queue) => observe(queue, theme, lastEventIds)),
          );
          return { result, a, b };
        }),
      );
      const found = difference(expected, actual);
      if (found !== undefined) return `${found}\n  after step ${number}, ${step.what}`;
      const { a, b } = expected ?? {};
      const schedulers = [a, b].flatMap((queue) => queue?.schedulers ?? []);
      overview = {
        listing: { a: a?.listing ?? {}, b: b?.listing ?? {} },
        latest: new Set(schedulers.map(({ key, next }) => `repeat:${key}:${next}`)),
      };
    }
    return undefined;
  } finally {
    Date.now = now;
    for (const { flows, queues, workers } of sides)
      await Promise.all(
        [flows, ...Object.values(queues), ...Object.values(workers)].map((each) => each.close()),
      );
  }
}
