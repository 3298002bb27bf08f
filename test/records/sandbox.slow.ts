/** A sandboxed processor that adds jobs. It has its own default backend, so it opens the directory too. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:net';
import { join } from 'node:path';
import t from 'tap';
import { fieldBytesMax } from '../../records/core/limits.js';
import { until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { application } from './application.js';

const resolved = (name: string): string => JSON.stringify(import.meta.resolve(name));

function processorFor(directory: string, port: number): string {
  return `
    import { open } from ${resolved('../../index.js')};
    import { createBackend } from ${resolved('../../records/jobs/bullmq/index.js')};
    import { Queue, setDefaultBackendFactory } from ${resolved('bullmq')};

    const loglog = await open({ directory: ${JSON.stringify(directory)} });
    setDefaultBackendFactory(await createBackend(loglog));
    const emails = new Queue('emails', { connection: { host: '127.0.0.1', port: ${port} } });

    export default async function (job) {
      await emails.add('report', job.data, { note: 'x'.repeat(job.data.noteLength) });
    }`;
}

for (const useWorkerThreads of [false, true]) {
  t.test(useWorkerThreads ? 'in a worker thread' : 'in a child process', async (t) => {
    let connections = 0;
    const standInForRedis = createServer((socket) => ((connections += 1), socket.destroy()));
    await once(standInForRedis.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => void standInForRedis.close());
    const root = await temporaryDirectory(t);
    const [directory, processor] = [join(root, 'data'), join(root, 'processor.mjs')];
    const { port } = standInForRedis.address() as AddressInfo;
    await writeFile(processor, processorFor(directory, port));

    const app = await application(t, { directory });
    const queue = app.queue();
    // A thread rejects the V8 flags of the test runner.
    const workerThreadsOptions = { execArgv: [], stdout: true, stderr: true };
    const worker = app.worker(processor, {
      useWorkerThreads,
      workerThreadsOptions,
      concurrency: 2,
    });
    for (const noteLength of [1, 2, fieldBytesMax, 3])
      await queue.add('job', { noteLength }, { attempts: 3 });
    const finished = () => queue.getJobCountByTypes('completed', 'failed');
    await until('the jobs', async () => connections > 0 || (await finished()) === 4);
    t.equal(connections, 0, 'nothing is sent to Redis');
    await worker.close(connections > 0);
    const added = await app.queue('emails').getWaiting();
    t.same(
      added.map(({ data }) => Number(data.noteLength)).sort((a, b) => a - b),
      [1, 2, 3],
    );
    const failed = await queue.getFailed();
    t.same(
      failed.map(({ attemptsMade }) => attemptsMade),
      [1],
      'a job that exceeds a limit is not retried',
    );
    await app.close();
  });
}
