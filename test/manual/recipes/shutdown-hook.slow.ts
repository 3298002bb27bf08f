/** An application with real BullMQ whose SIGTERM handler is slow, and then adds jobs. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Queue, Worker } from 'bullmq';
import t from 'tap';
import { open } from '../../../index.js';
import { createBackend } from '../../../records/jobs/bullmq/index.js';
import { HostProcess, until } from '../../support/host-process.js';
import { endOf, installProject } from './run-recipe.js';

t.setTimeout(300_000);
t.jobs = 2;

const project = await installProject(t);

/** The pause exceeds the 2 s after which earlier releases closed an instance. */
const application = `
  import { setTimeout as sleep } from 'node:timers/promises';
  import { open } from '@loglog/loglog';
  import { createBackend } from '@loglog/loglog/bullmq';
  import { Queue, setDefaultBackendFactory, Worker } from 'bullmq';

  setDefaultBackendFactory(await createBackend(await open()));
  const queue = new Queue('saves', { connection: {} });
  const worker = new Worker('saves', async (job) => console.log('ran', job.name), { connection: {} });
  process.once('SIGTERM', async () => {
    await sleep(3000);
    for (const name of 'abcde') await queue.add(name, {});
    await Promise.all([queue.close(), worker.close()]);
    console.log('closed');
  });
  await worker.waitUntilReady();
  console.log('ready');`;
await writeFile(join(project, 'application.mjs'), application);

for (const successor of ['a restart', 'another process']) {
  t.test(`the five jobs of a slow handler run in ${successor}`, async (t) => {
    const directory = join(project, successor);
    const command = [process.execPath, 'application.mjs'];
    const host = new HostProcess(t, project, command, { LOGLOG_DATA: directory });
    await until('the application', () => host.output.includes('ready'));
    void host.stop();
    if (successor === 'a restart') await endOf(host);

    await using loglog = await open({ directory, handleSignals: false });
    const backend = await createBackend(loglog);
    const names: string[] = [];
    const queue = new Queue('saves', { connection: {} }, backend);
    const worker = new Worker(
      'saves',
      async ({ name }) => names.push(name),
      { connection: {} },
      backend,
    );
    try {
      t.strictSame([await endOf(host), host.output], [0, 'ready\nclosed\n'], 'it exits by itself');
      await until('five jobs', async () => (await queue.getCompletedCount()) === 5, 30_000);
      t.equal(names.join(''), 'abcde');
    } finally {
      await Promise.all([worker.close(), queue.close()]);
    }
  });
}
