/** One turn of one backend: jobs are added for a while, and then a worker completes them. */
import { Queue, Worker } from 'bullmq';
import type { Backend } from './backends.js';

/** 100 bytes as JSON. */
const data = { text: 'x'.repeat(89) };

export interface Rates {
  readonly adds: number;
  readonly completions: number;
}

function queueOn({ connection, factory }: Backend): Queue {
  const options = { connection, defaultJobOptions: { removeOnComplete: true } };
  return new Queue('jobs', options as never, factory as never);
}

/** Returns the number of jobs. */
async function addUntil(
  queue: Queue,
  concurrency: number,
  isOver: (count: number) => boolean,
): Promise<number> {
  let count = 0;
  const add = async (): Promise<void> => {
    while (!isOver(count)) {
      count += 1;
      await queue.add('job', data);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, add));
  return count;
}

/** Returns completions per second from the first job on. Before that, BullMQ fills the worker's slots one claim at a time. */
export async function complete(
  backend: Backend,
  concurrency: number,
  count: number,
): Promise<number> {
  let startMs: number | undefined;
  const handler = async (): Promise<void> => void (startMs ??= performance.now());
  const options = { connection: backend.connection, concurrency };
  const worker: Worker = new Worker('jobs', handler, options as never, backend.factory as never);
  let left = count;
  await new Promise<void>((resolve, reject) => {
    worker.on('completed', () => (left -= 1) === 0 && resolve()).on('error', reject);
  });
  const perSecond = (1000 * count) / (performance.now() - Number(startMs));
  await worker.close();
  return perSecond;
}

export async function takeTurn(
  backend: Backend,
  concurrency: number,
  turnMs: number,
): Promise<Rates> {
  const queue = queueOn(backend);
  await queue.getVersion();
  const startMs = performance.now();
  const count = await addUntil(queue, concurrency, () => performance.now() > startMs + turnMs);
  const adds = (1000 * count) / (performance.now() - startMs);
  await queue.close();
  return { adds, completions: await complete(backend, concurrency, count) };
}
