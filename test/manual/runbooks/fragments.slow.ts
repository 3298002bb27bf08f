/** The programs of the guides that continue an earlier one, and so have no imports or no `open` of their own. */
import { symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { open } from '../../../index.js';
import { serveHttp } from '../../support/http-server.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { HostProcess } from '../../support/host-process.js';
import { startRedis, withoutRedis } from '../../records/redis-server.js';
import { repositoryRoot } from '../../project/repository.js';
import { codeIn } from './manual.js';

const urlOf = (path: string): string => new URL(`../../../${path}`, import.meta.url).href;

const imports = `
  import { open } from '${urlOf('index.js')}';
  import { setTimeout as pause } from 'node:timers/promises';
  const until = async (isDone) => { while (!(await isDone())) await pause(20); };
  const json = { contentType: 'application/json' };`;

const withStreams = `${imports}
  const { streams, client, close } = await open();
  await streams.create('orders', { ...json, content: { item: 'tea' } });
  const print = async (path) => { for await (const { messages } of streams.read(path)) console.log(messages); };
  const handled = () => until(async () => (await streams.groups.list()).every((group) => !group.scanning && group.pendingBytes === 0));`;

const withJobs = `${imports}
  import { createBackend } from '${urlOf('records/jobs/bullmq/index.js')}';
  import * as bullmq from 'bullmq';
  const loglog = await open();
  bullmq.setDefaultBackendFactory(await createBackend(loglog));
  const emails = new bullmq.Queue('emails', { connection: {} });
  const events = new bullmq.QueueEvents('emails', { connection: {} });
  const worker = new bullmq.Worker('emails', async () => {}, { connection: {} });
  await emails.add('welcome', {});
  await until(async () => (await emails.getCompletedCount()) === 1);`;

const fragment = (section: string): string => codeIn(section, 1).join();

/** The fragments close their workers at once, where a server would keep running. */
const untilHandled = (code: string): string =>
  code.replace('await worker.close();', 'await handled();\n$&');

async function run(t: Test, ...parts: string[]): Promise<[number | string, string]> {
  const directory = await temporaryDirectory(t);
  await symlink(join(repositoryRoot, 'node_modules'), join(directory, 'node_modules'));
  await writeFile(join(directory, 'main.mjs'), parts.join('\n'));
  const program = new HostProcess(t, directory, [process.execPath, 'main.mjs']);
  return [await program.exited, program.output];
}

t.test('streams and consumer groups', async (t) => {
  const tea = "[ { item: 'tea' } ]\n";
  const steps: readonly (readonly [code: string, output: string])[] = [
    [`${fragment('streams.md: Process appends in the background')}await handled();`, tea],
    [fragment('streams.md: Consumers'), tea],
    [fragment('streams.md: Consumers'), ''],
    [
      `${untilHandled(fragment('background-work.md: Exactly-once effects'))}await print('invoices/orders');`,
      tea,
    ],
    [untilHandled(fragment('background-work.md: Independent jobs')), 'ada@example.com\n'],
    [
      `${fragment('background-work.md: Schedules')}console.log((await streams.groups.list()).some(({ name }) => name === 'daily-report'));`,
      'true\n',
    ],
    [
      `${fragment('background-work.md: Writer leases')}for await (const { data } of streams.read('replies/2')) console.log(String(data));`,
      'Hello, world\n',
    ],
    [
      `${fragment('streams.md: Size and age limits')}console.log((await streams.inspect('recent')).maxBytes);`,
      '1000000\n',
    ],
  ];
  const result = await run(t, withStreams, ...steps.map(([code]) => `{${code}}`), 'await close();');
  t.strictSame(result, [0, steps.map(([, output]) => output).join('')]);
});

t.test('the official client of streams', async (t) => {
  await using loglog = await open({ temporary: true, handleSignals: false, authorize: () => true });
  const port = await serveHttp(t, loglog.streams.handler());
  const code = fragment('streams.md: The official client').replace('4437', String(port));
  t.strictSame(await run(t, code), [0, '']);
  const messages: unknown[] = [];
  for await (const chunk of loglog.streams.read('events')) messages.push(chunk.messages);
  t.strictSame(messages, [[{ sold: 'apples' }]]);
});

t.test('a failure of the node ends the process', async (t) => {
  const loss = "(await import('node:fs')).renameSync('loglog-data', 'moved'); await pause(60_000);";
  const [status, output] = await run(t, imports, fragment('running.md: Events and failures'), loss);
  t.equal(status, 1);
  t.match(output, "code: 'DISK_FAILED'");
});

t.test('finished jobs are removed, and a signal handler adds a job', async (t) => {
  const count = 'console.log(await emails.getCompletedCount());';
  const signal = `
    emails.on('waiting', ({ name }) => console.log(name));
    process.kill(process.pid, 'SIGTERM');`;
  const [clean, handler] = [
    fragment('replace-redis.md: A full disk'),
    fragment('replace-redis.md: Shutdown'),
  ];
  t.strictSame(await run(t, withJobs, clean, count, handler, signal), [0, '0\ngoodbye\n']);
});

t.test('a second worker empties the queue in Redis', { skip: withoutRedis }, async (t) => {
  const connection = JSON.stringify(await startRedis(t));
  const before = `
    const left = new bullmq.Queue('emails', { connection: ${connection} }, bullmq.createRedisBackend);
    await left.add('left', {});
    await left.upsertJobScheduler('yearly', { pattern: '0 0 29 2 *' });
    const sendEmail = async ({ name }) => console.log(name);`;
  const code = fragment('replace-redis.md: Move an existing queue');
  const after = `
    await until(async () => (await oldQueue.getCompletedCount()) === 1);
    console.log(await oldQueue.getDelayedCount());
    process.exit();`;
  const local = code.replace("{ host: 'redis.internal' }", connection);
  t.strictSame(await run(t, withJobs, before, local, after), [0, 'left\n0\n']);
});

const skip = Number.parseInt(process.versions.node) < 24 && 'the flags are those of Node.js 24';

t.test('V8 accepts the flags', { skip }, async (t) => {
  t.strictSame(await run(t, fragment('configuration.md: V8')), [0, '']);
});
