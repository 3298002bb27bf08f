/** Steps whose calls overlap: calls that are not awaited, and scans of children that change meanwhile. */
import type { Job, JobsOptions, Queue } from 'bullmq';
import type { Dice } from '../../testing/seeded-random.js';

/** A call that reaches the backend without waiting for another. `job` was loaded before the first call. */
type Call = (queue: Queue, job: Job | undefined) => Promise<unknown> | undefined;

export interface Burst {
  readonly what: string;
  run(queue: Queue): Promise<unknown[]>;
}

interface Ingredients {
  readonly jobId: string;
  readonly canDrain: boolean;
  readonly options: () => JobsOptions;
}

/** More than BullMQ needs to reach either backend. No reply can arrive between microtasks. */
const microtasksPerCall = 100;

export function randomBurst(dice: Dice, { jobId, canDrain, options }: Ingredients): Burst {
  const write = (): [string, Call] => {
    const opts = { ...options(), ...dice.pick([{}, { jobId: 'one' }]) };
    const [number, flag] = [dice.below(3), dice.below(2) === 0];
    const calls: Record<string, Call> = {
      add: (queue) => queue.add('burst', {}, { ...opts }).then(({ id }) => id),
      addBulk: (queue) =>
        queue.addBulk([{ name: 'burst', data: {}, opts: { ...opts } }]).then(([job]) => job?.id),
      drain: (queue) => (canDrain ? queue.drain(flag) : undefined),
      pauseOrResume: (queue) => (number === 0 ? queue.pause() : queue.resume()),
      removeNamed: (queue) => queue.remove('one'),
      remove: (_, job) => job?.remove(),
      promote: (_, job) => job?.promote(),
      changePriority: (_, job) => job?.changePriority({ priority: number }),
      updateData: (_, job) => job?.updateData({ number }),
      updateProgress: (_, job) => job?.updateProgress(number),
      log: (_, job) => job?.log(`burst ${number}`),
      clearLogs: (_, job) => job?.clearLogs(),
    };
    const [name, call] = dice.pick(Object.entries(calls));
    return [`${name} ${JSON.stringify([opts, number, flag])}`, call];
  };
  // Only the last call reads, because a read on LogLog may also see the writes that follow it.
  const calls = Array.from({ length: 2 + dice.below(5) }, write);
  calls.push(['getJobCounts', (queue) => queue.getJobCounts()]);
  return {
    what: `${jobId}: ${calls.map(([what]) => what).join('; ')}`,
    async run(queue) {
      const job = await queue.getJob(jobId);
      const results = [];
      for (const [, call] of calls) {
        results.push(Promise.resolve(call(queue, job)).catch((error: Error) => error.message));
        for (let count = 0; count < microtasksPerCall; count += 1) await Promise.resolve();
      }
      return Promise.all(results);
    },
  };
}

/**
 * Pages through the unprocessed children, and makes one change after each page. Returns the children that were pending
 * throughout and were missed. All changes are made, however many pages a backend returns.
 */
export async function missedByScan(
  parent: Job,
  count: number,
  changes: readonly (() => Promise<unknown>)[],
): Promise<string[]> {
  const pending = async () => (await parent.getDependencies()).unprocessed ?? [];
  const missed = new Set(await pending());
  const remaining = [...changes];
  let cursor = 0;
  do {
    const page = await parent.getDependencies({ unprocessed: { cursor, count } });
    for (const key of page.unprocessed ?? []) missed.delete(key);
    cursor = page.nextUnprocessedCursor ?? 0;
    await remaining.shift()?.();
  } while (cursor !== 0);
  for (const change of remaining) await change();
  return (await pending()).filter((key) => missed.has(key));
}
