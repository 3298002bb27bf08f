/** Only a file, a terminal or the command of `--exec` acknowledges for `tail --cursor` and `streams tail --consumer`. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, writeFile } from 'node:fs/promises';
import type { Test } from 'tap';
import t from 'tap';
import { connect, Streams } from '../../index.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { until } from '../support/host-process.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { linesOf, resultOf, Shell } from './shell.js';

t.setTimeout(300_000);

const { address } = (await EmbeddedCluster.start(t, 1)).node('n1');
const shell = new Shell([address]);
const client = await connect([address]);
const streams = await Streams.open(client);
t.teardown(() => streams.close().then(() => client.close()));
const directory = await temporaryDirectory(t);

const numbers = Array.from({ length: 300 }, (_, index) => index);
const lines = numbers.map(String);
await client.append(lines);
await streams.create('numbers', { contentType: 'application/json' });
await streams.append('numbers', numbers);

/** The arguments of each command, with a consumer's name. */
const commands = {
  'tail --cursor': (name: string, follow = false) => [
    ...['tail', '--cursor', name],
    ...(follow ? ['--follow'] : []),
  ],
  'streams tail --consumer': (name: string, follow = false) => [
    ...['streams', 'tail', 'numbers', '--consumer', name],
    ...(follow ? [] : ['--no-follow']),
  ],
};

/** Runs `loglog ARGS REST` in bash. */
function script(args: readonly string[], rest: string) {
  const words = [process.execPath, loglogProgram, ...args, '--cluster', address];
  return resultOf(spawn('bash', ['-o', 'pipefail', '-c', `"$@" ${rest}`, 'bash', ...words]));
}

function start(t: Test, ...args: string[]) {
  const child = shell.start(args, { TMPDIR: directory });
  t.teardown(() => void child.kill('SIGKILL'));
  // `close` also waits for every process that has inherited the output.
  const ended = once(child, 'close').then(([status, signal]) => status ?? signal);
  const command = { child, ended, stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].on('data', (chunk: Buffer) => (command[name] += chunk.toString()));
  return command;
}

for (const [title, argsOf] of Object.entries(commands)) {
  const unread = (name: string) => shell.lines(...argsOf(name), '--exec', 'cat');

  t.test(`${title} refuses a pipe and a socket, and writes to a file`, async (t) => {
    const args = argsOf('piped');
    for (const { status, stdout, stderr } of [
      await script(args, '| head -3'),
      await shell.run(args),
    ])
      t.same([status, String(stdout), /--exec COMMAND/.test(stderr)], [2, '', true]);
    const { stdout } = await script(args, `> '${directory}/out' && cat '${directory}/out'`);
    t.same([linesOf(stdout), await unread('piped')], [lines, []]);
  });

  t.test(`${title} repeats a batch until a command reads it and succeeds`, async (t) => {
    const failures = {
      'head -3': 'left 1084 of 1090 bytes unread',
      'while read -r n; do [ "$n" != 4 ] || break; done': 'left 1080 of 1090 bytes unread',
      true: 'left 1090 of 1090 bytes unread',
      'cat; exit 3': 'exited with status 3',
      'cat; kill -KILL $$': 'was ended by SIGKILL',
      './no-such-command': 'exited with status 127',
    };
    for (const [command, message] of Object.entries(failures)) {
      const { status, stderr } = await shell.run([...argsOf('failing', true), '--exec', command]);
      t.equal(status, 1, command);
      t.match(stderr, `error: EXEC_FAILED the command of --exec ${message}`);
    }
    t.same(await shell.lines(...argsOf('failing'), '--exec', 'cat | cat /dev/stdin'), lines);
    t.same(await unread('failing'), []);
  });

  t.test(`${title} finishes its batch at one signal, and kills it at two`, async (t) => {
    const gate = `${directory}/gate`;
    const exec = `cat; while [ ! -e '${gate}' ]; do sleep 0.05; done | cat; rm '${gate}'`;
    for (const isRepeated of [true, false]) {
      const tail = start(t, ...argsOf('signalled', true), '--exec', exec);
      await until('the batch', () => tail.stdout === `${lines.join('\n')}\n`);
      t.notMatch((await readdir(directory)).join(), 'loglog-batch');
      tail.child.kill('SIGINT');
      await until('the warning', () => tail.stderr.includes('waiting for the command'));
      if (isRepeated) await until('the end', () => !tail.child.kill('SIGINT'));
      else await writeFile(gate, '');
      t.equal(await tail.ended, 'SIGINT');
      if (!isRepeated || title !== 'tail --cursor') continue;
      // After a kill, the lease of a cursor would last for 10 s.
      t.equal(await client.cursor('signalled').position(), 0);
      await client.cursor('signalled').remove();
    }
    t.same(await unread('signalled'), []);
  });
}

t.test('a command gets the lines of --json, and --limit counts entries', async (t) => {
  const [tail, streamsTail] = Object.values(commands).map((argsOf) => argsOf('json'));
  const json = ['--json', '--exec', 'cat'];
  t.same(
    await shell.lines(...(tail ?? []), '--limit', '7', ...json),
    await shell.lines('tail', '--json', '--limit', '7'),
  );
  t.same(await shell.lines(...(tail ?? []), '--exec', 'cat'), lines.slice(7));
  const [line = ''] = await shell.lines(...(streamsTail ?? []), ...json);
  t.same(JSON.parse(line).messages, numbers);
});

t.test(
  'a backlog comes in batches of at most 1 MiB, and the earlier ones stay saved',
  async (t) => {
    await client.logs.create('long');
    await client.log('long').append(Array<string>(25).fill('x'.repeat(99_999)));
    const tail = ['tail', '--log', 'long', '--cursor', 'c', '--exec'];
    const second = `cat | wc -l; mkdir '${directory}/once'`;
    const { status, stdout } = await shell.run([...tail, second]);
    t.same([status, linesOf(stdout).map(Number)], [1, [10, 10]]);
    t.same((await shell.lines(...tail, 'cat | wc -l')).map(Number), [10, 5]);
  },
);

t.test('the batches of a text stream have whole lines, up to its tail', async (t) => {
  await streams.create('text', { contentType: 'text/plain' });
  const block = `${'x'.repeat(998)}\n`.repeat(700);
  // Two of these appends exceed a chunk, so each chunk would end within a line.
  const appends = [`${block}xx`, block.slice(2), `${block}x`, block.slice(1), 'no line end'];
  for (const text of appends) await streams.append('text', text);
  const args = ['streams', 'tail', 'text', '--consumer', 'c', '--no-follow'];
  const exec = `awk '{ print length($0) } END { print "batch" }'`;
  const printed = await shell.lines(...args, '--exec', exec);
  const lengths = printed.filter((line) => line !== 'batch');
  t.same(lengths, [...Array<string>(2800).fill('998'), '11']);
  t.ok(printed.length - lengths.length > 1, 'in several batches');
});

t.test('a slow command keeps the cursor, until that is moved or the time is up', async (t) => {
  const exec = `trap 'echo ended; exit 0' TERM; cat | wc -l; sleep 600 & wait`;
  const tail = start(t, 'tail', '--cursor', 'slow', '--follow', '--exec', exec);
  const printed = () => tail.stdout.trim().split(/\s+/).join();
  await until('the batch', () => printed() === '300');
  t.equal((await shell.run(['tail', '--cursor', 'slow', '--exec', 'cat'])).status, 6);
  const [entry] = await shell.lines('tail', '--last', '2', '--json');
  await client.cursor('slow').save(JSON.parse(entry ?? '').offset);
  await until('the batch at the new position', () => printed() === '300,ended,2');
  await until('the end', () => !tail.child.kill('SIGTERM'));
  await tail.ended;
  const timed = await shell.run(['tail', '--cursor', 'timed', '--timeout', '3s', '--exec', exec]);
  t.same([timed.status, linesOf(timed.stdout).at(-1)], [4, 'ended']);
});

t.test('mistakes are refused', async (t) => {
  for (const [args, stderr] of [
    [['tail', '--exec', 'cat'], '--exec requires --cursor'],
    [['streams', 'tail', '--feed', 'n', '--exec', 'cat'], '--exec requires --consumer'],
    [['tail', '--cursor', 'c', '--exec', ' '], '--exec needs a command'],
  ] as const)
    t.match(await shell.run(args), { status: 2, stderr });
  const args = ['tail', '--cursor', 'c', '--exec', 'cat'];
  const child = shell.start(args, { TMPDIR: `${directory}/missing` });
  t.match(await resultOf(child), { status: 1, stderr: 'set TMPDIR to a writable directory' });
});
