/** Applications with their own signal handlers: a slow one that adds BullMQ jobs, and the one in docs/guide/running.md. */
import { once } from 'node:events';
import { appendFile, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { Queue, Worker } from 'bullmq';
import t from 'tap';
import { open } from '../../../index.js';
import { createBackend } from '../../../records/jobs/bullmq/index.js';
import { readText } from '../../project/repository.js';
import { freePorts, HostProcess, until, writeRecipe } from '../../support/host-process.js';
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

t.test("the guide's SIGINT handler finishes a request that is in progress", async (t) => {
  const guide = 'docs/guide/running.md';
  await writeRecipe('A web server and a worker', project, guide);
  const [, handler = ''] =
    /^```js\n(process\.once\('SIGINT'[^]*?)^```$/m.exec(readText(guide)) ?? [];
  await appendFile(join(project, 'web.mjs'), handler);
  const [port = 0] = await freePorts(1);
  const url = `http://127.0.0.1:${port}/tea`;
  const host = new HostProcess(t, project, [process.execPath, 'web.mjs'], {
    HOST: '127.0.0.1',
    PORT: String(port),
  });
  await host.serving(url);

  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  const response = text(socket);
  socket.write('GET /milk HTTP/1.0\r\n');
  // Once a later request has been answered, the server has read the incomplete one.
  await host.serving(url);
  host.signal('SIGINT');
  await until('the port to close', () =>
    fetch(url, { method: 'HEAD' }).then(
      () => false,
      () => true,
    ),
  );
  socket.write('\r\n');
  t.match(await response, /^HTTP\/1\.1 200 [^]*stored\n$/);
  t.strictSame([await endOf(host), host.output], [0, '']);
});
