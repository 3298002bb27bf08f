/** `loglog cursors show`, `skip`, `set` and `remove`, and `tail --cursor` beside a consumer. */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { missedEntries } from '../../client/consume/cursor-commands.js';
import { deferred } from '../../common/call-scope.js';
import type { Client, LogDelivery } from '../../index.js';
import { connect, Node } from '../../index.js';
import { consumerAdvice } from '../../server/replica/space/hold-advice.js';
import { freePorts, HostProcess, until } from '../support/host-process.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { CommandResult } from './shell.js';
import { resultOf, Shell } from './shell.js';

t.setTimeout(300_000);

const cluster = await ProcessCluster.start(t, 1);
const addresses = cluster.nodes.map(({ address }) => address);
const shell = new Shell(addresses);
const client = await connect(addresses);
t.teardown(() => client.close());

function script(text: string): Promise<CommandResult> {
  const define = 'loglog() { "$NODE" "$PROGRAM" "$@"; }; set -o pipefail';
  const env = {
    ...process.env,
    NODE: process.execPath,
    PROGRAM: loglogProgram,
    LOGLOG_CLUSTER: addresses.join(),
  };
  return resultOf(spawn('bash', ['-c', `${define}; ${text}`], { env }));
}

/** Runs the last command that the text suggests, as written. */
async function follow(text: Buffer | string): Promise<void> {
  const command = /.*'(loglog .*)'/.exec(String(text).trimEnd().split('\n').at(-1) ?? '')?.[1];
  const { status, stderr } = await script(command ?? 'false');
  if (status !== 0) throw new Error(`${command} has failed: ${stderr}`);
}

async function logWith(name: string, entries: readonly string[]): Promise<Client> {
  await client.logs.create(name);
  const writer = client.log(name).writer();
  for (const entry of entries) await writer.write(entry);
  await writer.close();
  return client.log(name);
}

async function consume(t: Test, log: Client, name: string, handle: (text: string) => unknown) {
  const [seen, errors]: [string[], unknown[]] = [[], []];
  const handler = async ({ data }: LogDelivery): Promise<void> => {
    await handle(data.toString());
    seen.push(data.toString());
  };
  const options = { backoffMs: 10, onError: (error: unknown) => void errors.push(error) };
  const worker = await log.consume(name, options, handler);
  t.teardown(() => worker.close({ timeoutMs: 0 }));
  return { seen, errors };
}

t.test('a stuck consumer is a problem, cannot be tailed, and is repaired as advised', async (t) => {
  const name = "it's $(mine)";
  const log = await logWith('orders', ['a', 'bad\u001b[2J', 'c']);
  const { seen, errors } = await consume(t, log, name, (text) => {
    if (text.startsWith('bad')) throw new Error(`cannot send ${text}`);
  });
  await until('five attempts', async () => {
    const { failure } = await shell.json('cursors', 'show', name, '--log', 'orders');
    return failure?.attempts >= 5;
  });
  const status = await shell.run(['status']);
  t.equal(status.status, 3);
  t.match(
    String(status.stdout),
    /of log orders has failed at offset \d+ in attempt \d+: Error: cannot send bad/,
  );
  const [, failedAt] = /has failed at offset (\d+)/.exec(String(status.stdout)) ?? [];
  for (const args of [['status'], ['cursors'], ['cursors', '--log', 'orders']]) {
    const text = String((await shell.run(args)).stdout);
    t.match(text, new RegExp(`(orders|  ) +${failedAt}  `), `the offset in ${args.join(' ')}`);
    t.match(text, new RegExp(`cannot send bad.* --offset ${failedAt} --log orders`));
  }

  const tail = await shell.run(['tail', '--log', 'orders', '--cursor', name, '--exec', 'cat']);
  t.same([tail.status, String(tail.stdout)], [6, '']);
  t.match(tail.stderr, `is held by process ${process.pid} on `);
  await follow(tail.stderr);

  const shown = String(await shell.output(['cursors', 'show', name, '--log', 'orders']));
  t.match(shown, /^next entry +offset \d+, .*: bad.*\nlast error +attempt \d+: Error: cannot/m);
  t.notMatch(shown + String(status.stdout), '\u001b');
  await follow(shown);
  await until('the next entry', () => seen.includes('c'));
  await t.rejects(follow(shown), { message: /nothing was skipped/ }, 'a second time');
  t.equal((await shell.run(['status'])).status, 0);

  const moved = await shell.output(['cursors', 'set', name, '1h', '--log', 'orders']);
  await until('the first entry again', () => seen.length === 3);
  await follow(moved);
  const removed = await shell.output(['cursors', 'remove', name, '--log', 'orders']);
  await until('the stop', () => /was removed/.test(String(errors.at(-1))));
  t.same([seen, await log.cursors()], [['a', 'c', 'a'], []]);
  await follow(removed);
  t.match(await log.cursors(), [{ name, lagBytes: 0 }]);
});

t.test('skip needs the offset while the consumer reports no error', async (t) => {
  const log = await logWith('slow', ['hangs', 'b']);
  const begun = deferred<void>();
  const { seen } = await consume(t, log, 'c', (text) => {
    begun.resolve();
    return text === 'hangs' && deferred().promise;
  });
  await begun.promise;
  const { status, stderr } = await shell.run(['cursors', 'skip', 'c', '--log', 'slow']);
  t.equal(status, 6);
  await follow(stderr);
  await until('the next entry', () => seen.includes('b'));
});

t.test('without the offset, skip passes only the failed entry of a stopped consumer', async (t) => {
  const log = await logWith('stopped', ['bad', 'good']);
  const fail = (): never => {
    throw new Error('cannot send');
  };
  const worker = await log.consume('c', { backoffMs: 10, onError() {} }, fail);
  const show = () => shell.json('cursors', 'show', 'c', '--log', 'stopped');
  await until('a failure', async () => (await show()).failure !== null);
  await worker.close();
  const skip = () => shell.run(['cursors', 'skip', 'c', '--log', 'stopped']);
  t.same([(await skip()).status, (await skip()).status], [0, 6]);
  t.equal(atob((await show()).next.data), 'good');
});

t.test('the advised set moves a cursor forward, and never back', async (t) => {
  const log = await logWith('advised', ['a']);
  const cursor = log.cursor('c');
  const [first, second] = [await log.append('b'), await log.append('c')];
  const advice = consumerAdvice('c', first.end, 'advised');
  await t.rejects(follow(advice), { message: /has no cursor/ });
  await cursor.save(0);
  await follow(advice);
  t.equal(await cursor.position(), first.end);
  await cursor.save(second.end);
  for (const late of [advice, missedEntries({ name: 'c', log: 'advised' }, 0)]) {
    await follow(late);
    t.equal(await cursor.position(), second.end);
  }
});

t.test('mistakes are refused, and change nothing', async (t) => {
  await client.cursor('kept').save(0);
  const cases: [string[], RegExp][] = [
    [['show', 'typo'], /the default log has no cursor 'typo'/],
    [['remove', 'typo'], /has no cursor/],
    [['remove', 'machine/streams'], /reserved/],
    [['skip', 'kept'], /has no unread entry/],
    [['set', 'kept'], /either a position or --since/],
    [['set', 'kept', '1700000000'], /beyond the end/],
    [['set', 'kept', 'soon'], /invalid time/],
  ];
  for (const [args, message] of cases) {
    const { status, stderr } = await shell.run(['cursors', ...args]);
    t.ok(status !== 0 && message.test(stderr), stderr);
  }
  t.match(await client.cursors(), [{ name: 'kept', offset: 0 }]);
});

t.test('tail stops at a limit within a page, and its cursor is there', async (t) => {
  const entries = Array.from({ length: 3000 }, (_, index) => `${index}`);
  await logWith('limited', entries);
  const tail = ['tail', '--log', 'limited', '--cursor', 'export', '--exec', 'cat'];
  t.same(await shell.lines(...tail, '--limit', '1500'), entries.slice(0, 1500));
  t.same(await shell.lines(...tail), entries.slice(1500));
});

t.test('show prints the rest if the next entry cannot be read', async (t) => {
  const directory = await temporaryDirectory(t);
  const [token, file] = ['operator', join(directory, 'access.yml')];
  const hash = createHash('sha256').update(token).digest('hex');
  await writeFile(file, `clients: { operator: { rights: [admin], tokens: ['sha256:${hash}'] } }`);
  const [port] = await freePorts(1);
  const listen = `127.0.0.1:${port}`;
  const node = await Node.start({
    id: 'n1',
    clusterName: 'show',
    directory: join(directory, 'n1'),
    listen,
    access: file,
  });
  t.teardown(() => node.stop());
  await node.client().append('a');
  await node.client().cursor('mailer').save(0);
  const { status, stdout, stderr } = await new Shell([listen]).run([
    'cursors',
    'show',
    'mailer',
    '--token',
    token,
  ]);
  t.equal(status, 7);
  t.match(String(stdout), /^holder +none\nnext entry +unknown$/m);
  t.match(stderr, /the next entry of cursor 'mailer' cannot be read: .*'read'/);
});

t.test('after a remove, a process does not exit until it closes its consumer', async (t) => {
  const log = await logWith('retired', ['a']);
  const program = `
    const { connect } = await import('${new URL('../../index.js', import.meta.url).href}');
    const client = await connect('${addresses.join()}');
    process.once('SIGTERM', () => client.close().then(() => console.log('closed')));
    await client.log('retired').consume('mailer', () => {});`;
  const command = [process.execPath, '--input-type=module', '--eval', program];
  const child = new HostProcess(t, '.', command);
  await until('no lag', async () => (await log.cursors())[0]?.lagBytes === 0);
  await shell.output(['cursors', 'remove', 'mailer', '--log', 'retired']);
  await until('the stop', () => child.output.includes('was removed'));
  t.equal(await Promise.race([child.exited, sleep(2000, 'running')]), 'running');
  await child.stop();
  t.match(child.output, /^closed$/m);
  t.same(await log.cursors(), []);
});
