/**
 * A process of any release that writes to streams, keys, jobs and locks of a shared directory without a pause. It obeys
 * the messages `owner`, `close`, `throttle` and `unthrottle`. Argument: a `WriterPlan`, as JSON.
 */
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import type * as library from '../../index.js';
import type * as bullmq from '../../records/jobs/bullmq/index.js';

export interface WriterPlan {
  readonly name: string;
  readonly directory: string;
  /** All writers append their `JournalEntry` lines to this file, synchronously, so SIGKILL loses none. */
  readonly journal: string;
  readonly libraryUrl: string;
  readonly bullmqUrl: string;
}

export interface JournalEntry {
  readonly writer: string;
  /** The first three record an acknowledged write. A lock ends with `expired` if its lease was in doubt. */
  readonly event: 'appended' | 'incremented' | 'added' | 'ran' | 'locked' | 'unlocked' | 'expired';
  readonly value: number | string;
}

/** The survivor waits this long for the lock and the jobs of a killed process. */
const leaseMs = 5000;

const throttledPauseMs = 200;

const plan = JSON.parse(process.argv[2] ?? '') as WriterPlan;
const { name: writer, directory } = plan;
const { open } = (await import(plan.libraryUrl)) as typeof library;
const { createBackend } = (await import(plan.bullmqUrl)) as typeof bullmq;

function record(event: JournalEntry['event'], value: JournalEntry['value']): void {
  appendFileSync(plan.journal, `${JSON.stringify({ writer, event, value })}\n`);
}

const loglog = await open({ directory });
const { streams, keys, locks, node } = loglog;
const backend = (await createBackend(loglog)) as never;
const queue = new Queue('jobs', { connection: {} }, backend);
const worker = new Worker(
  'jobs',
  async ({ data }) => record('ran', data),
  {
    connection: {},
    concurrency: 4,
    lockDuration: leaseMs,
    stalledInterval: 1000,
    maxStalledCount: 10,
  },
  backend,
);
await streams.create(writer, { contentType: 'application/json' });

let isClosing = false;
let isThrottled = false;
// No write has a producer or a job ID, which would hide a repetition. A rejection ends the process.
const loops = [
  (count: number) => streams.append(writer, [count]).then(() => record('appended', count)),
  () => keys.increment(writer).then(({ value }) => record('incremented', value - 1)),
  (count: number) => queue.add('job', `${writer} ${count}`).then(() => record('added', count)),
  () =>
    locks.request('lock', { leaseMs }, async ({ fence, signal }) => {
      record('locked', fence);
      await keys.get(writer);
      record(signal.aborted ? 'expired' : 'unlocked', fence);
    }),
].map(async (write) => {
  for (let count = 0; !isClosing; count++) {
    await write(count);
    if (isThrottled) await sleep(throttledPauseMs);
  }
});

async function close(): Promise<void> {
  isClosing = true;
  await Promise.all(loops);
  await Promise.all([worker.close(), queue.close()]);
  await loglog.close();
  process.disconnect();
}

process.on('message', (command) => {
  if (command === 'close') void close();
  else if (command !== 'owner') isThrottled = command === 'throttle';
  else void node?.status().then(({ processId }) => process.send?.(processId));
});
