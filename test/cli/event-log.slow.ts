/** `tail --cursor`, the lag of consumers, and pipelines that meet a signal or an outage. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { connect, open } from '../../index.js';
import { collect, numbered, textsOf } from '../client/helpers.js';
import { get, valuesOf } from '../server/observe/metrics.js';
import { freePorts, until } from '../support/host-process.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { loglogProgram } from '../support/program.js';
import { sized } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { linesOf, resultOf, Shell } from './shell.js';

t.setTimeout(300_000);

const http = `127.0.0.1:${(await freePorts(1))[0]}`;
const cluster = await ProcessCluster.start(t, 1, ['--http', http]);
const addresses = cluster.nodes.map(({ address }) => address);
const shell = new Shell(addresses);
const client = await connect(addresses);
t.teardown(() => client.close());
await client.logs.create('orders');
const orders = client.log('orders');

function start(t: Test, ...args: string[]) {
  const child = shell.start(args);
  t.teardown(() => void child.kill('SIGKILL'));
  child.stdin.on('error', () => {});
  const ended = once(child, 'close').then(([status, signal]) => status ?? signal);
  const command = { child, ended, stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].on('data', (chunk: Buffer) => (command[name] += chunk.toString()));
  return command;
}

t.test('tail --cursor resumes after a limit, a closed output and a signal', async (t) => {
  const tail = ['tail', '--log', 'orders', '--cursor', 'export', '--last', '2', '--exec', 'cat'];
  await orders.append(['a', 'b', 'c']);
  t.same(await shell.lines(...tail, '--limit', '1'), ['b']);
  const unread = start(t, ...tail);
  unread.child.stdout.destroy();
  t.equal(await unread.ended, 1);
  const follower = start(t, ...tail, '--follow');
  await until('the entry that was not written', () => follower.stdout === 'c\n');
  follower.child.kill('SIGTERM');
  t.same([await follower.ended, follower.stderr], ['SIGTERM', '']);
  await orders.append(['d', 'e', 'f']);
  t.same(await shell.lines(...tail), ['d', 'e', 'f']);
});

t.test('a dead consumer of a named log is visible, and changes no exit status', async (t) => {
  await orders.append('x'.repeat(100_000));
  const lagBytes = (await orders.cursors())[0]?.lagBytes;
  for (const args of [['status'], ['status', '--log', 'orders'], ['cursors']]) {
    t.match(String(await shell.output(args)), /^export +orders +\d+ +9\d.* KiB +\d/m);
    t.match((await shell.json(...args)).consumers, [{ log: 'orders', name: 'export', lagBytes }]);
  }
  const { end } = await orders.end();
  await Promise.all(Array.from({ length: 30 }, (_, i) => orders.cursor(`c${i}`).save(end)));
  const { text } = await get(http, '/metrics');
  const labels = '{cursor="export",log="orders"}';
  const series = valuesOf(text, 'loglog_cursor_lag_bytes');
  t.same([series.size, series.get(labels)], [20, lagBytes]);
  t.ok(valuesOf(text, 'loglog_cursor_oldest_wait_seconds').get(labels));
});

t.test('after a signal, append has stored whole lines, and printed each offset', async (t) => {
  for (const [signal, count] of [
    ['SIGINT', 3],
    ['SIGTERM', 200_000],
  ] as const) {
    const { end: from } = await client.end();
    const append = start(t, 'append');
    append.child.stdin.write(`${numbered(count).join('\n')}\nhalf a li`);
    await once(append.child.stdout, 'data');
    append.child.kill(signal);
    // The first pipe stays open until the time limit.
    if (signal === 'SIGTERM') append.child.stdin.end();
    t.equal(await append.ended, signal);
    const stored = await collect(client.read({ from }));
    t.ok(append.stdout === stored.map(({ offset }) => `${offset}\n`).join(''));
    t.ok(textsOf(stored).join() === numbered(Math.max(3, stored.length)).join());
    t.match(append.stderr, `line ${stored.length} of the input is the last`);
  }
});

/** Runs `WRITER | loglog append`, signals all of its processes once a line is stored, and returns the entries. */
async function storedByPipeline(writer: string, signal: NodeJS.Signals): Promise<string[]> {
  const { end: from } = await client.end();
  const args = [process.execPath, loglogProgram, addresses.join()];
  const script = `${writer} | "$0" "$1" append --cluster "$2"`;
  const pipeline = spawn('sh', ['-c', script, ...args], { detached: true });
  await once(pipeline.stdout, 'data');
  process.kill(-Number(pipeline.pid), signal);
  await once(pipeline, 'close');
  return textsOf(await collect(client.read({ from })));
}

t.test('a signal to a whole pipeline stores its last lines, but not half of one', async (t) => {
  for (let round = 0; round < sized(4, 24); round += 1)
    t.same(await storedByPipeline(`(printf 'whole\\nhalf a'; exec sleep 60)`, 'SIGINT'), ['whole']);
  const server = `
    process.on("SIGTERM", () => setTimeout(() => (console.log("stopped"), process.exit()), 500));
    setInterval(() => {}, 1000);
    console.log("started");`;
  t.same(await storedByPipeline(`"$0" -e '${server}'`, 'SIGTERM'), ['started', 'stopped']);
});

t.test('a command fails if its file takes only a part of the last write', async (t) => {
  const { offset } = await client.append('x'.repeat(30_000));
  const file = join(await temporaryDirectory(t), 'output');
  const target = ['--cluster', addresses.join()];
  for (const args of [
    ['cat', '--from', String(offset), ...target],
    ['tail', '--last', '1', ...target],
    ['--help'],
  ]) {
    const limited = ['-c', 'ulimit -f 1 && exec "$@" > "$0"', file, process.execPath];
    const { status, stderr } = await resultOf(spawn('sh', [...limited, loglogProgram, ...args]));
    t.match({ status, stderr }, { status: 1, stderr: /^error: EFBIG/ }, args.join());
  }
});

t.test('an interrupted append --expect says that it has stored nothing', async (t) => {
  const { dataEnd } = await client.end();
  const append = start(t, 'append', '--expect', String(dataEnd));
  // More than a pipe holds, so the command has begun to read.
  await new Promise((resolve) =>
    append.child.stdin.write(`${'x'.repeat(999)}\n`.repeat(900), resolve),
  );
  append.child.kill('SIGTERM');
  append.child.stdin.end();
  t.same([await append.ended, (await client.end()).dataEnd], ['SIGTERM', dataEnd]);
  t.match(append.stderr, 'nothing was appended');
});

t.test(
  'append reads a named pipe, and exits after a failure',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const path = join(await temporaryDirectory(t), 'pipe');
    execFileSync('mkfifo', [path]);
    await client.logs.create('piped');
    const args = ['append', '--log', 'piped', '--file', path];
    createWriteStream(path).end('one\ntwo\n');
    t.equal((await shell.lines(...args)).length, 2);
    const [append, pipe] = [start(t, ...args), createWriteStream(path)];
    t.teardown(() => void pipe.destroy());
    pipe.write('three\n');
    await until('the offset', () => append.stdout);
    await client.logs.delete('piped');
    pipe.write('four\n');
    t.not(await append.ended, 0);
    t.match(append.stderr, 'UNKNOWN_LOG');
  },
);

t.test('an outage is reported by append and by tail --follow', async (t) => {
  const follower = start(t, 'tail', '--follow', '--last', '1');
  const [failing, impatient] = [start(t, 'append', '--timeout', '4s'), start(t, 'append')];
  for (const { child } of [failing, impatient]) child.stdin.write('one\n');
  await until('the commands', () => [follower, failing, impatient].every(({ stdout }) => stdout));
  await cluster.killNodes(['n1']);
  for (const { child } of [failing, impatient]) child.stdin.write('two\n');
  t.equal(await failing.ended, 4, 'without further input');
  t.match(failing.stderr, /^error: DEADLINE .*; line 1 of the input is the last/);
  await until('a second signal', () => !impatient.child.kill('SIGINT'));
  t.equal(await impatient.ended, 'SIGINT');
  t.match(impatient.stderr, /^warning: ending at once/);
  await until('the warning', () => follower.stderr);
  await cluster.restart('n1');
  await client.append('back');
  await until(
    'reading',
    () => follower.stdout.endsWith('back\n') && /resuming\n/.test(follower.stderr),
  );
  t.match(follower.stderr, /^warning: the log is unavailable.*\nnote: .*resuming\n$/);
});

t.test(
  'streams append finishes its lines at a signal, and streams tail reports an outage',
  async (t) => {
    await shell.output(['streams', 'append', 'numbers', '--create', 'application/json', '0']);
    const follower = start(t, 'streams', 'tail', 'numbers');
    const append = start(t, 'streams', 'append', 'numbers', '--close');
    append.child.stdin.write('1\n');
    await until('the commands', () => follower.stdout === '0\n1\n');
    await cluster.killNodes(['n1']);
    append.child.stdin.write('2\n3\n4');
    await until('the warning', () => follower.stderr);
    append.child.kill('SIGTERM');
    append.child.stdin.end();
    await cluster.restart('n1');
    t.same([await append.ended, append.stderr], ['SIGTERM', '']);
    await shell.output(['streams', 'append', 'numbers', '5']);
    await until(
      'reading',
      () => follower.stdout.endsWith('5\n') && /resuming/.test(follower.stderr),
    );
    t.equal(follower.stdout, '0\n1\n2\n3\n5\n');
    t.match(follower.stderr, /^warning: the stream is unavailable.*\nnote: .*resuming\n$/);
  },
);

t.test('append, tail --cursor and cursors work on a stopped application', async (t) => {
  const directory = await temporaryDirectory(t);
  const application = await open({ directory, handleSignals: false });
  await application.client.logs.create('notes');
  await application.close();
  const [local, target] = [new Shell(), ['--data', directory, '--log', 'notes']];
  t.equal(linesOf(await local.output(['append', ...target], 'a\nb\n')).length, 2);
  t.same(await local.lines('tail', '--cursor', 'reader', '--exec', 'cat', ...target), ['a', 'b']);
  const { consumers } = await local.json('cursors', '--data', directory);
  t.match(consumers, [{ log: 'notes', name: 'reader', lagBytes: 0 }]);
});
