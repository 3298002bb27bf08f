/** BullMQ's classes on an instance of `open`. They are closed at the end of the test, before the instance. */
import type { Processor, WorkerOptions } from 'bullmq';
import { FlowProducer, Queue, QueueEvents, Worker } from 'bullmq';
import type { Test } from 'tap';
import type { OpenOptions } from '../../index.js';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';

export type Application = Awaited<ReturnType<typeof application>>;

export async function application(
  t: Pick<Test, 'teardown'>,
  options: OpenOptions = { temporary: true },
  release = { open, createBackend },
) {
  const loglog = await release.open({ handleSignals: false, ...options });
  const opened: { close(): Promise<void> }[] = [];
  const close = async (): Promise<void> => {
    await Promise.all(opened.splice(0).map((each) => each.close()));
    await loglog.close();
  };
  t.teardown(close);
  const factory = (await release.createBackend(loglog)) as never;
  const own = <Made extends (typeof opened)[number]>(made: Made): Made => (opened.push(made), made);
  const connection = {};
  return {
    loglog,
    close,
    queue: (name = 'jobs'): Queue => own(new Queue(name, { connection }, factory)),
    flows: (): FlowProducer => own(new FlowProducer({ connection }, factory)),
    events: (more = {}): QueueEvents =>
      own(new QueueEvents('jobs', { connection, ...more }, factory)),
    worker: (
      processor: Processor | string | null,
      more: Partial<WorkerOptions> = {},
      name = 'jobs',
    ): Worker => own(new Worker(name, processor, { connection, ...more }, factory)),
  };
}

export function bulkOf(count: number, data: unknown = {}) {
  return Array.from({ length: count }, () => ({ name: 'job', data }));
}
