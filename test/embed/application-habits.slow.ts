/** Ordinary ways to open, use and end an application. */
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { Server } from 'socket.io';
import type { Test } from 'tap';
import t from 'tap';
import { open } from '../../index.js';
import { createAdapter } from '../../streams/socket-io/index.js';
import { HostProcess, until } from '../support/host-process.js';
import { recordedWarnings } from '../support/recorded-warnings.js';
import { temporaryDirectory } from '../support/temporary.js';

const resolved = (name: string): string => JSON.stringify(import.meta.resolve(name));

/** Shorter than the lifetime of an SSE connection. */
const endMsMax = 45_000;

/** Runs main.mjs until it and its descendants have ended. Returns their output. */
async function run(t: Test, files: Record<string, string>): Promise<string> {
  const directory = await temporaryDirectory(t);
  await mkdir(join(directory, 'other'));
  for (const [name, source] of Object.entries(files))
    await writeFile(
      join(directory, name),
      `import { open } from ${resolved('../../index.js')};\n${source}`,
    );
  const host = new HostProcess(t, directory, [process.execPath, 'main.mjs']);
  let hasEnded = false;
  void host.exited.then(() => (hasEnded = true));
  await until('the end of the program', () => hasEnded, endMsMax);
  return host.output;
}

t.test('a disconnected cluster worker finishes its work and ends', async (t) => {
  const main = `
    import cluster from 'node:cluster';
    if (cluster.isPrimary) {
      cluster.fork().on('message', () => cluster.disconnect()).on('exit', (status) => console.log(status));
    } else {
      const { keys } = await open();
      process.on('disconnect', () => setTimeout(() => keys.set('a', 1).then(() => console.log('saved')), 500));
      process.send('ready');
    }`;
  t.equal(await run(t, { 'main.mjs': main }), 'saved\n0\n');
});

t.test('a disconnected cluster worker can close its instance and open another', async (t) => {
  const main = `
    import cluster from 'node:cluster';
    import { once } from 'node:events';
    if (cluster.isPrimary) {
      cluster.fork().on('message', () => cluster.disconnect()).on('exit', (status) => console.log(status));
    } else {
      const first = await open();
      process.send('ready');
      await once(process, 'disconnect');
      await first.close();
      const second = await open();
      await second.client.append('a');
      await second.close();
      console.log('saved');
    }`;
  t.equal(await run(t, { 'main.mjs': main }), 'saved\n0\n');
});

t.test('the workers of a daemon continue after it has disconnected', async (t) => {
  const main = `(await import('node:child_process')).fork('daemon.mjs');`;
  const daemon = `
    const { streams, close } = await open();
    await streams.consume('work', { prefix: '' }, () => void close().then(() => console.log('handled')));
    process.disconnect();
    setTimeout(() => streams.create('a', { content: [1] }), 500);`;
  t.equal(await run(t, { 'main.mjs': main, 'daemon.mjs': daemon }), 'handled\n');
});

t.test('a BullMQ sandbox ends with its parent', async (t) => {
  const main = `
    import { createBackend } from ${resolved('../../records/jobs/bullmq/index.js')};
    import { Queue, setDefaultBackendFactory, Worker } from ${resolved('bullmq')};
    setDefaultBackendFactory(await createBackend(await open()));
    // The output stays open for as long as the sandbox has this copy of it.
    const workerForkOptions = { stdio: ['pipe', 'pipe', 'pipe', 'ipc', 1] };
    new Worker('jobs', new URL('job.mjs', import.meta.url), { connection: {}, workerForkOptions })
      .on('completed', (job, result) => (console.log(result), process.exit()));
    await new Queue('jobs', { connection: {} }).add('job', {});`;
  const job = `await open(); export default () => 'done';`;
  t.equal(await run(t, { 'main.mjs': main, 'job.mjs': job }), 'done\n');
});

t.test('a relative directory that leads elsewhere after chdir is refused', async (t) => {
  const main = `
    const first = await open();
    process.chdir('other');
    await open().catch(({ code, message }) => console.log(code, message));
    console.log((await import('node:fs')).readdirSync('.'));
    console.log(first === (await open({ directory: process.cwd() + '/../loglog-data' })));
    await first.close();
    await (await open()).close();`;
  t.match(
    await run(t, { 'main.mjs': main }),
    /^CONFIG_INVALID the working directory has changed.*absolute path\n\[\]\ntrue\n$/,
  );
});

t.test('a second call is refused if its safeguard or cluster would have no effect', async (t) => {
  const main = `
    const archive = 'file://' + process.cwd() + '/archive';
    const attempt = (options) => open({ directory: 'loglog-data', ...options }).then(() => 'ok', ({ message }) => /so (.*) would/.exec(message)[1]);
    const first = await open({ archive });
    const peers = { n1: '127.0.0.1:1' };
    const tls = { cert: 'a.pem', key: 'b.pem' };
    for (const options of [{}, { archive }, { archive: archive + '2' }, { access: 'a.yaml' }, { tls }, { keepHistory: true }, { peers }, { exclusive: true }])
      console.log(await attempt(options));
    process.env.LOGLOG_ACCESS = 'loaded-late.yaml';
    console.log(await attempt({}));
    await first.close();`;
  t.same((await run(t, { 'main.mjs': main })).trim().split('\n'), [
    ...['ok', 'ok', 'archive', 'access', 'tls', 'keepHistory', 'peers', 'exclusive', 'access'],
  ]);
});

const { logger, warnings } = recordedWarnings();
const loglog = await open({ temporary: true, longPollMs: 60_000, logger, authorize: () => true });
t.teardown(loglog.close);

for (const live of ['sse', 'long-poll'])
  t.test(`server.close ends a reader with live=${live}`, async (t) => {
    const { nextOffset } = await loglog.streams.create(live, { contentType: 'text/plain' });
    const server = createServer(loglog.streams.handler()).listen(0, '127.0.0.1');
    t.teardown(() => server.closeAllConnections());
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const url = `http://127.0.0.1:${port}/v1/stream/${live}?offset=${nextOffset}&live=${live}`;
    const responded = fetch(url, { signal: AbortSignal.timeout(endMsMax) });
    await once(server, 'request');
    const closed = once(server.close(), 'close');
    const response = await responded;
    await response.text();
    t.ok(response.ok);
    t.equal(response.headers.get('connection'), 'close');
    await closed;
    await t.resolves(loglog.streams.append(live, 'the instance stays open'));
  });

t.test('a Socket.IO server that only emits can be closed', async (t) => {
  const io = new Server({ adapter: await createAdapter(loglog) });
  io.emit('hello');
  await t.resolves(io.close());
});

t.test('a lock that is lost while its callback blocks is reported', async (t) => {
  const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1100);
  await loglog.locks.request('blocked', { leaseMs: 1000 }, block);
  t.match(warnings(/lock was lost/), [{ lock: 'blocked' }]);
});

t.test('logs.retain reports a limit that it removes while it sets another', async (t) => {
  const { logs } = loglog.client;
  await logs.create('clicks', { retention: { retainBytes: 2 ** 30 } });
  await logs.retain('clicks', { retainAgeMs: 60_000 });
  await logs.retain('clicks', {});
  t.same(warnings(/logs.retain/), [{ log: 'clicks', removed: { retainBytes: 2 ** 30 } }]);
});
