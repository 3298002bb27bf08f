/** The recipes of docs/guide/running.md and replace-redis.md, from the packed package. third-party/pm2/pm2.slow.ts runs that for PM2. */
import { spawnSync } from 'node:child_process';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { WebSocket } from 'ws';
import { parse } from 'yaml';
import { installPacked } from '../../support/installed-package.js';
import { freePorts, HostProcess, until, writeRecipe } from '../../support/host-process.js';
import { readText, repositoryRoot } from '../../project/repository.js';

const guide = 'docs/guide/running.md';
const { directory } = await installPacked(t);
await symlink(join(repositoryRoot, 'node_modules/bullmq'), join(directory, 'node_modules/bullmq'));
for (const heading of ['A web server and a worker', 'Scripts'])
  await writeRecipe(heading, directory, guide);
await writeRecipe('Sandboxed processors', directory, 'docs/guide/replace-redis.md');
const [port] = await freePorts(1);
const cli = 'node_modules/@loglog/loglog/dist/cli/main.js';

function start(t: Test, args: string[], variables = {}): HostProcess {
  return new HostProcess(t, directory, [process.execPath, ...args], {
    HOST: '127.0.0.1',
    PORT: String(port),
    ...variables,
  });
}

async function run(t: Test, args: string[], variables = {}): Promise<string> {
  const host = start(t, args, variables);
  t.equal(await host.exited, 0, args.join(' '), { output: host.output });
  return host.output;
}

const order = async (item: string): Promise<string> =>
  (await fetch(`http://127.0.0.1:${port}/${item}`)).text();

t.test('a web server, a worker, a script and the command line', async (t) => {
  const absent = start(t, [cli, 'status', '--data', 'data']);
  t.equal(await absent.exited, 3);
  t.match(absent.output, /is not the data directory of a node; check --data/);
  const [web, worker] = [start(t, ['web.mjs']), start(t, ['worker.mjs'])];
  await until('the server', () => order('tea'));
  t.equal(await run(t, ['seed.mjs']), '');
  await until('the worker', () => /tea[^]*seeded/.test(worker.output));

  const commands = [...readText(guide).matchAll(/^loglog (.*)$/gm)].map(([, line = '']) => [
    cli,
    ...line.split(' '),
  ]);
  const viewer = start(t, commands.pop() ?? []);
  const outputs = await Promise.all(commands.map((command) => run(t, command)));
  t.match(outputs, [/n1 leads/, /^orders\t/, /^backed up/]);
  t.match(
    await run(t, [cli, 'streams', 'list'], { LOGLOG_DATA: 'data' }),
    /^orders\t/,
    'without a flag',
  );

  const [url] = await until('the console', () => /http:\S+/.exec(viewer.output));
  const { origin } = new URL(url);
  t.strictSame([(await fetch(url)).status, (await fetch(`${origin}/console/`)).status], [200, 404]);
  const opens = (at: string): Promise<boolean> =>
    new Promise((resolve) => {
      const socket = new WebSocket(at, { origin });
      socket.on('error', () => resolve(false)).on('open', () => (resolve(true), socket.close()));
    });
  t.strictSame(
    [await opens(`${url}socket`), await opens(`${origin}/console/socket`)],
    [true, false],
  );
  t.equal(await viewer.stop(), 0);

  await worker.kill();
  t.equal(await order('alone'), 'stored\n');
  t.strictSame([await web.stop(), web.output], ['SIGTERM', '']);
});

t.test('a sandboxed processor, in a process and in a thread', async (t) => {
  const source = await readFile(join(directory, 'main.mjs'), 'utf8');
  const threads = source.replace(
    'url), { connection }',
    'url), { connection, useWorkerThreads: true }',
  );
  t.not(threads, source);
  await writeFile(join(directory, 'threads.mjs'), threads);
  for (const file of ['main.mjs', 'threads.mjs'])
    t.equal(await run(t, [file], { LOGLOG_DATA: `${file}.data` }), '1\n');
});

const skip = spawnSync('unshare', ['-rnmpf', 'true']).status !== 0 && 'namespaces are unavailable';

t.test('two containers on one volume', { skip }, async (t) => {
  const [, compose = ''] = /^```yaml\n([^]*?)^```$/m.exec(readText(guide)) ?? [];
  const { services } = parse(compose) as { services: Record<string, { command: string }> };
  // The worker has its own network and process IDs, and a path too long for the address of a socket.
  const mounted = join(directory, 'mounted-'.repeat(15));
  await Promise.all([mkdir(mounted), mkdir(join(directory, 'volume'))]);
  const script = `mount --bind volume ${mounted} && exec ${services['worker']?.command}`;
  const container = ['unshare', '-rnmpf', '--kill-child', 'sh', '-c', script];
  const worker = new HostProcess(t, directory, container, { LOGLOG_DATA: mounted });
  await run(t, [cli, 'end', '--data', 'volume', '--timeout', '60s']);
  const web = start(t, services['web']?.command.split(' ').slice(1) ?? [], {
    LOGLOG_DATA: 'volume',
  });
  await until('the server', () => order('tea'));
  await until('the worker', () => worker.output === 'shipping tea\n');
  await worker.kill();
  t.strictSame([await order('milk'), web.output], ['stored\n', '']);
});
