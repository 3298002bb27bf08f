/** `loglog keys`, `jobs` and `locks`, on a running application and on the directory of a stopped one. */
import assert from 'node:assert/strict';
import { cp, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { Node, open } from '../../index.js';
import { contentsOf } from '../embed/directory/user-process.js';
import { until } from '../support/embedded-cluster.js';
import { owned } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { application } from '../records/application.js';
import { Printed, Shell } from './shell.js';

const shell = new Shell();
const escape = '\u001b[31m';

function commandsOn(directory: string) {
  const data = ['--data', directory];
  return {
    text: async (...args: string[]) => (await shell.output([...args, ...data])).toString(),
    json: (...args: string[]) => shell.json(...args, ...data),
    run: (args: string[], input?: Buffer) => shell.run([...args, ...data], input),
    failure: async (...args: string[]) => {
      const { status, stderr } = await shell.run([...args, ...data]);
      return `${status} ${stderr}`;
    },
  };
}

t.test('an operator inspects and repairs a running application, and a stopped one', async (t) => {
  const directory = join(await temporaryDirectory(t), 'data');
  const { text, json, run, failure } = commandsOn(directory);
  const app = await application(t, { directory });
  const { keys, locks } = app.loglog;
  const queue = app.queue();
  await queue.addBulk([1, 2, 3].map((to) => ({ name: 'mail', data: { to } })));
  const worker = app.worker(() => Promise.reject(new Error(`refused ${escape}\nstate  forged`)));
  await until('three failures', async () => (await queue.getFailedCount()) === 3);
  await worker.close();
  await Promise.all(['a', 'b', 'c'].map((id) => keys.set(`session/${id}`, { user: id + escape })));

  const shown = await locks.request('migrate', () =>
    Promise.all([
      text('locks'),
      text('jobs', 'list', 'jobs', '--failed', '--limit', '2'),
      text('jobs', 'show', 'jobs', '1'),
      text('keys', 'list', 'session/'),
    ]),
  );
  t.match(shown[0], new RegExp(`^migrate +holder +\\S+ \\(process ${process.pid} on `, 'm'));
  t.match(shown[1], /^id .*\n3 +mail +failed +1 .*refused.*\n2 .*\n$/);
  t.match(shown[2], /^data +\{"to":1\}$[^]*^stack trace:\n {2}Error: refused/m);
  t.equal(shown[3], ['a', 'b', 'c'].map((id) => `session/${id}\t22 B\tpermanent\n`).join(''));
  t.notMatch(
    shown.join(''),
    new RegExp(`${escape[0]}|^state {2}forged`, 'm'),
    'stored text stays text',
  );
  t.equal(await text('jobs', 'retry', 'jobs', '1'), 'queued 1 job again\n');
  t.equal(await queue.getJobState('1'), 'waiting');
  const running = await app.worker(null).getNextJob('token');
  t.match(
    await failure('jobs', 'remove', 'jobs', '2', '1', '--yes'),
    /^6 .*job 1: .*is running[^:]*$/,
  );
  await running.moveToWait('token');

  const refusals = await Promise.all([
    failure('jobs', 'retry', 'jobs', '2', '99'),
    failure('jobs', 'list', 'job'),
    failure('jobs', 'remove', 'jobs', '--failed'),
    failure('keys', 'delete', '--prefix', 'session/'),
    failure('keys', 'delete', '--prefix', '', '--yes'),
    failure('keys', 'set', 'session/a', '{user: 1}'),
  ]);
  t.match(refusals, [
    /^1 .*has no job 99/,
    /^1 .*there is no queue job;/,
    /^2 .*removing 2 jobs of queue jobs .* --yes/,
    /^2 .*deleting 3 keys .* --yes/,
    /^2 .*every key/,
    /^2 .*not JSON/,
  ]);
  await app.close();

  const files = await readdir(directory);
  const bytes = Buffer.of(0, 255, 10);
  // Concurrent commands share the directory.
  const [queues, deleted, set, status] = await Promise.all([
    json('jobs', 'queues'),
    json('keys', 'delete', 'session/a'),
    run(['keys', 'set', 'bytes', '--bytes', '--ttl', '1h'], bytes),
    failure('status'),
  ]);
  t.has(
    [queues, deleted, set],
    [{ counts: { failed: 2, waiting: 1 } }, { deleted: 1 }, { status: 0 }],
  );
  // The message depends on whether another command has the directory open.
  t.match(
    status,
    /^3 .*(no application|the application of .* is stopped)/,
    'status still reports that the application is stopped',
  );
  t.same(await json('jobs', 'remove', 'jobs', '--failed', '--yes'), { removed: 2 });
  const kinds = (names: string[]) => new Set(names.map((name) => name.replace(/-\d+$/, '')));
  t.same(kinds(await readdir(directory)), kinds(files));

  const again = await application(t, { directory });
  t.same(await again.queue().getJobCounts('failed', 'waiting'), {
    failed: 0,
    waiting: 1,
  });
  t.equal(await again.loglog.keys.get('session/a'), undefined);
  t.has(await again.loglog.keys.get('bytes'), { value: bytes });
  t.same((await run(['keys', 'get', 'bytes'])).stdout, bytes);
  t.same(await json('keys', 'delete', '--prefix', 'session/', '--yes'), { deleted: 2 });
  await again.close();
});

t.test('a command never keeps the application from starting', async (t) => {
  const directory = join(await temporaryDirectory(t), 'data');
  const warnings: string[] = [];
  const warn = (_: object, message: string) => void warnings.push(message);
  const options = {
    directory,
    handleSignals: false,
    logger: { debug() {}, info() {}, warn, error: warn },
  };
  const first = await open(options);
  await first.streams.create('chat', { contentType: 'text/plain', content: 'stopped\n' });
  await first.close();
  const follow = async () => {
    const child = owned(t, shell.start(['streams', 'tail', 'chat', '--data', directory]));
    const printed = new Printed(child);
    await printed.match(/stopped/);
    return { child, printed };
  };

  const { child, printed } = await follow();
  const app = await open({ ...options, retainBytes: 2 ** 30 });
  t.equal((await app.node?.status())?.processId, process.pid, 'the application runs its own node');
  await app.streams.append('chat', 'running\n');
  await printed.match(/running/);
  child.kill();
  await app.close();

  const starts = [
    () => open({ ...options, exclusive: true }).then(({ close }) => close()),
    () => Node.start({ directory, id: 'n1', clusterName: 'loglog' }).then((node) => node.stop()),
  ];
  for (const start of starts) {
    const { child } = await follow();
    await t.resolves(start());
    child.kill('SIGKILL');
  }
  if (process.platform !== 'win32') {
    (await follow()).child.kill('SIGTSTP');
    await t.resolves(
      open(options).then(({ close }) => close()),
      'also after Ctrl-Z',
    );
  }
  t.same(warnings, []);
});

t.test('a command on a copy leaves the archive of the original alone', async (t) => {
  const parent = await temporaryDirectory(t);
  const [directory, copy, bucket] = [
    join(parent, 'data'),
    join(parent, 'copy'),
    join(parent, 'bucket'),
  ];
  const app = await open({ directory, handleSignals: false, archive: pathToFileURL(bucket).href });
  await app.streams.shard('s/', { logs: 1 });
  await app.keys.set('k', 1);
  await until(
    'the archive',
    async () => (await app.node?.status())?.archive?.archivedOffset !== undefined,
  );
  await app.close();
  await cp(directory, copy, { recursive: true });
  const archived = await contentsOf(bucket);
  await commandsOn(copy).text('keys', 'set', 'k', '2');
  t.not(Object.keys(archived).length, 0);
  t.same(await contentsOf(bucket), archived);
});

t.test('a command creates no directory', async (t) => {
  const parent = await temporaryDirectory(t);
  const directory = join(parent, 'data');
  const { failure, text } = commandsOn(directory);
  t.match(await failure('keys', 'set', 'k', '1'), /^3 .*is not the data directory of a node/);
  t.same(await readdir(parent), []);
  await (await open({ directory, handleSignals: false })).close();
  t.equal(await text('locks'), 'no lock is held\n');
  assert.ok(!(await readdir(directory)).includes('jobs'), 'reading creates no store');
});
