/** What idle queues cost a client, and how long a job among them takes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, QueueEvents, Worker } from 'bullmq';
import { median } from '../ratio.js';
import { table } from '../report.js';
import type { Backend } from './backends.js';

/** V8 compiles the idle paths, and shrinks its heap. */
const settleMs = 35_000;

/** One period of BullMQ's check for stalled jobs. */
const idleMs = 30_000;

const jobs = 21;

export async function measureIdle(
  backends: readonly (readonly [title: string, backend: Backend])[],
  count: number,
): Promise<string[]> {
  const rows: string[][] = [];
  for (const [title, backend] of backends) rows.push([title, ...(await measure(backend, count))]);
  return table([[`${count} idle queues`, 'CPU', 'a job, median', 'a job, slowest'], ...rows]);
}

async function measure({ connection, factory }: Backend, count: number): Promise<string[]> {
  const options = { connection } as never;
  const users = [];
  for (let index = 0; index < count; index += 1) {
    const name = `idle-${index}`;
    const queue = new Queue(name, options, factory as never);
    const events = new QueueEvents(name, options, factory as never);
    const worker = new Worker(name, async () => {}, options, factory as never);
    users.push({ queue, events, worker });
    // One after another, so that their timers are not aligned.
    await Promise.all([queue, events, worker].map((each) => each.waitUntilReady()));
    await sleep(5000 / count);
  }
  await sleep(settleMs);
  const before = process.cpuUsage();
  await sleep(idleMs);
  const { user, system } = process.cpuUsage(before);
  const durationsMs: number[] = [];
  for (const { queue, events } of users.filter(
    (_, index) => index % Math.ceil(count / jobs) === 0,
  )) {
    const startMs = performance.now();
    await (await queue.add('job', {})).waitUntilFinished(events);
    durationsMs.push(performance.now() - startMs);
    await sleep(100);
  }
  await Promise.all(users.flatMap((each) => Object.values(each).map((part) => part.close())));
  const latencies = [median(durationsMs), Math.max(...durationsMs)];
  const percent = (user + system) / idleMs / 10;
  return [`${percent.toFixed(1)} %`, ...latencies.map((ms) => `${ms.toFixed(1)} ms`)];
}
