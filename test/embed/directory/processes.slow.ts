/** Real processes on one data directory, with the features and mishaps that the simulator lacks. */
import type { ChildProcess } from 'node:child_process';
import { execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { chmod, mkdir, rename, rm, stat, symlink } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import type { LogLog, OpenOptions } from '../../../index.js';
import { Machine, open } from '../../../index.js';
import { owned } from '../../support/processes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { freePorts, until } from '../../support/host-process.js';
import { application } from '../../records/application.js';
import { all, json, messagesOf } from '../../streams/simulated-streams.js';

const memberMain = fileURLToPath(new URL('member-main.js', import.meta.url));
const cli = fileURLToPath(new URL('../../../cli/main.js', import.meta.url));

async function member(t: Test, options: OpenOptions, cwd?: string): Promise<ChildProcess> {
  const child = owned(
    t,
    fork(memberMain, [JSON.stringify(options)], { execArgv: ['--no-warnings'], cwd }),
  );
  await once(child, 'message');
  return child;
}

async function end(child: ChildProcess, how: 'kill' | 'close'): Promise<void> {
  if (how === 'kill') child.kill('SIGKILL');
  else child.send('close');
  await once(child, 'exit');
}

async function ownerOf({ node }: LogLog): Promise<number | undefined> {
  return (await node?.status())?.processId;
}

/** Repeats each write until the result is called, which resolves with how often each has run. */
function keepWriting(
  ...writes: ((value: number) => Promise<unknown>)[]
): () => Promise<number[][]> {
  let isOver = false;
  const loops = writes.map(async (write) => {
    const values: number[] = [];
    for (let isLast = false; !isLast;) {
      isLast = isOver;
      await write(values.length);
      values.push(values.length);
    }
    return values;
  });
  const results = Promise.all(loops);
  results.catch(() => undefined);
  return () => ((isOver = true), results);
}

t.test(
  'shards, a named log, an own machine and jobs continue through a close and a kill',
  async (t) => {
    const directory = await temporaryDirectory(t);
    const first = await member(t, { directory });
    const app = await application(t, { directory });
    const { streams, client } = app.loglog;
    t.equal(await ownerOf(app.loglog), first.pid);
    await streams.shard('shards/', { logs: 2 });
    await Promise.all(['plain', 'shards/a'].map((path) => streams.create(path, json)));
    await Promise.all(['named', 'machine'].map((name) => client.logs.create(name)));
    const machine = await Machine.open(client.log('machine'), {
      name: 'counter',
      apply: ({ store }) => store.set('count', (store.get<number>('count') ?? 0) + 1),
    });
    const [queue, handled] = [app.queue(), new Set<number>()];
    app.worker(async ({ data }) => void handled.add(data));
    const terms = new Set<number>();
    app.loglog.node?.on('leader', ({ term }) => terms.add(term));
    const stop = keepWriting(
      (value) => streams.append('plain', [value]),
      (value) => streams.append('shards/a', [value]),
      (value) => client.log('named').append(String(value)),
      () => machine.submit(''),
      (value) => queue.add('job', value),
    );
    // The newest process is the successor.
    const second = await member(t, { directory });
    await end(first, 'close');
    await until('the handover', async () => (await ownerOf(app.loglog)) !== first.pid);
    await end(second, 'kill');
    const [plain, sharded, named, commands, jobs = []] = await stop();
    t.equal(await ownerOf(app.loglog), process.pid);
    t.ok(terms.size > 0, 'a takeover emits leader');
    t.strictSame(await messagesOf(streams.read('plain')), plain);
    t.strictSame(await messagesOf(streams.read('shards/a')), sharded);
    t.strictSame(
      (await all(client.log('named').read())).map(({ data }) => Number(data)),
      named,
    );
    t.equal(machine.store.get('count'), commands?.length);
    // Waiting for the completed count instead would report a lost job as a timeout.
    await until(
      'the jobs',
      async () => (await queue.getJobCountByTypes('waiting', 'active')) === 0,
    );
    t.strictSame(
      [await queue.count(), await queue.getCompletedCount(), handled.size],
      [0, jobs.length, jobs.length],
    );
    await until(
      'the new owner to know the worker',
      async () => (await queue.getWorkers()).length === 1,
    );
    await machine.close();
    await app.close();
    t.strictSame(
      [existsSync(join(directory, 'socket')), existsSync(join(directory, 'lock'))],
      [false, false],
    );
  },
);

t.test('a script takes over one node of a cluster, without its options', async (t) => {
  let nodes: LogLog[] = [];
  const root = await temporaryDirectory(t, () => Promise.all(nodes.map(({ close }) => close())));
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, i) => [`n${i + 1}`, `127.0.0.1:${port}`]));
  const optionsOf = (id: string) => ({ id, peers, directory: join(root, id) });
  const starting = member(t, optionsOf('n3'));
  nodes = await Promise.all(['n1', 'n2'].map((id) => open({ ...optionsOf(id), logger: quiet })));
  const owner = await starting;
  await t.rejects(open({ directory: join(root, 'n3'), id: 'n4' }), { code: 'WRONG_NODE' });
  const script = await open({ directory: join(root, 'n3'), logger: quiet });
  nodes.push(script);
  await script.client.transfer('n1');
  await script.streams.create('s', json);
  await script.client.logs.create('named');
  const stop = keepWriting(
    (value) => script.streams.append('s', [value]),
    (value) => script.client.log('named').append(String(value)),
  );
  const { stdout } = await promisify(execFile)(process.execPath, [
    cli,
    'health',
    '--data',
    join(root, 'n3'),
  ]);
  t.equal(
    stdout,
    'n1 ready\nn2 ready\nn3 ready\n',
    'a command reaches the other nodes through the owner',
  );
  await end(owner, 'kill');
  const [appended, named] = await stop();
  t.strictSame(
    await messagesOf(nodes[0]?.streams.read('s') ?? script.streams.read('none')),
    appended,
  );
  t.strictSame(
    (await all(script.client.log('named').read())).map(({ data }) => Number(data)),
    named,
  );
  t.strictSame([script.node?.id, script.node?.peerAddress], ['n3', peers['n3']]);
});

t.test('mishaps around a running owner', async (t) => {
  const root = await temporaryDirectory(t);
  const [directory, link] = [join(root, 'data'), join(root, 'current')];
  const socket = join(directory, 'socket');
  await mkdir(directory);
  await symlink(directory, link);
  await end(await member(t, { directory }), 'kill');
  await chmod(join(directory, 'identity'), 0o640);
  const owner = await member(t, { directory: link });
  t.equal(
    (await stat(socket)).mode & 0o777,
    0o600,
    'the socket is not for users who may only read',
  );

  await rm(link);
  await rm(socket);
  owner.send('block');
  await once(owner, 'message');
  const errors: string[] = [];
  const logger = { ...quiet, error: (_: object, message: string) => void errors.push(message) };
  await using loglog = await open({ directory, logger });
  const stranger = connect(socket)
    .on('error', () => undefined)
    .resume();
  await once(stranger.end('GET / HTTP/1.1\r\n\r\n'), 'close');
  const large = Buffer.alloc(15 * 2 ** 20, 'large');
  await loglog.streams.create('a', { content: large });
  await loglog.locks.request('lock', () => undefined);
  const [chunk] = await all(loglog.streams.read('a'));
  t.equal(
    chunk?.data.compare(large),
    0,
    'a blocked owner serves, after its socket and a link were deleted',
  );
  t.equal(await ownerOf(loglog), owner.pid);

  await rename(directory, join(root, 'moved'));
  await end(owner, 'kill');
  await until('the error', () => errors.length > 0);
  t.notOk(existsSync(directory), 'no process takes over a directory that is gone');
});

t.test('a process takes over after its working directory was deleted', async (t) => {
  const root = await temporaryDirectory(t);
  const [directory, release] = [join(root, 'data'), join(root, 'release')];
  await mkdir(release);
  const [owner, other] = [await member(t, { directory }), await member(t, { directory }, release)];
  await rm(release, { recursive: true });
  await end(owner, 'kill');
  await until(
    'the takeover',
    async () => other.send('report') && (await once(other, 'message'))[0] === other.pid,
  );
  await end(other, 'close');
  t.equal(other.exitCode, 0);
});
