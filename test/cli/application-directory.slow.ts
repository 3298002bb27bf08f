/** Commands that were meant for a development cluster, run where an application keeps its data. */
import { spawn } from 'node:child_process';
import { mkdir, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { Machine, open } from '../../index.js';
import { freeBasePort } from '../support/ports.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { CommandResult } from './shell.js';
import { Printed, resultOf } from './shell.js';

const project = join(await temporaryDirectory(t), "ada's shop");
const directory = join(project, 'loglog-data');
await mkdir(project);
const warnings: string[] = [];
const ignore = (): void => {};
const logger = {
  debug: ignore,
  info: ignore,
  warn: (_: object, message: string) => void warnings.push(message),
  error: (_: object, message: string) => void warnings.push(message),
};
const application = await open({ directory, handleSignals: false, logger });
t.teardown(() => application.close());
await application.streams.create('chat', { content: { text: 'hi' } });
await application.keys.set('session/1', 'ada');

const terminal = { NODE_OPTIONS: '--import=data:text/javascript,process.stdout.isTTY=true' };

function loglog(args: string[], variables = {}, cwd = project): Promise<CommandResult> {
  const env = { ...process.env, ...variables };
  return resultOf(spawn(process.execPath, [loglogProgram, ...args], { cwd, env }));
}

t.test('tail decodes a log of machines, and never a log of entries', async (t) => {
  const printed = async (args: string[], variables = {}): Promise<string> =>
    (await loglog(args, variables)).stdout.toString('latin1');
  for (const variables of [terminal, {}]) {
    const decoded = await printed(['tail', '--log', '_machines'], variables);
    t.match(decoded, '[streams: create chat contentType=application/json] [{"text":"hi"}]\n');
    t.notMatch(decoded, 'LLm1');
  }
  t.equal(await printed(['tail'], terminal), '');

  const { client } = application;
  for (const name of ['notes', 'counters']) await client.logs.create(name);
  await using counter = await Machine.open(client.log('counters'), {
    name: 'counter',
    apply: () => 0,
  });
  await counter.submit('add');
  t.match(await printed(['tail', '--log', 'counters'], terminal), '[counter: command] add\n');
  t.match(await printed(['tail', '--log', 'counters']), /^LLm1/);
  t.notMatch(await printed(['tail', '--log', 'counters', '--json'], terminal), 'operations');

  for await (const { data } of client.log('counters').read({ last: 1 }))
    for (const log of [client, client.log('notes')]) await log.append(data);
  t.match(await printed(['tail'], terminal), /^LL[ma]1/);
  t.match(await printed(['tail', '--log', 'notes'], terminal), /^LL[ma]1/);
});

t.test('an append beside streams and keys causes no warning', async (t) => {
  t.match(await loglog(['append', 'hello']), { status: 0, stderr: /^$/ });
  t.match(await loglog(['reclaim']), { status: 0, stderr: /^$/ });
  t.same(warnings, []);
});

t.test('the commands reach the reserved log', async (t) => {
  const json = async <Result>(...args: string[]): Promise<Result> =>
    JSON.parse(String((await loglog([...args, '--json'])).stdout)) as Result;
  const selected = ['--log', '_machines'];
  await application.client.cursor('mailer').save(0);
  t.match(await json('cursors'), {
    cursors: [
      { name: 'machine/loglog/jobs', log: '_machines' },
      { name: 'machine/streams', log: '_machines' },
      { name: 'mailer', log: undefined },
    ],
  });
  const { lineage } = await application.client.log('_machines').end();
  t.has(await json('end', ...selected), { lineage });
  t.match(await json('status'), { space: { reclaims: true }, machines: { state: 'ready' } });
  t.match(await json('status', ...selected), {
    space: { reclaims: true },
    problems: { length: 0 },
  });
  t.match(String((await loglog(['cat', ...selected])).stdout), 'LLm1');
  t.match(await loglog(['trim', '0', ...selected]), { status: 0 });
  t.match((await loglog(['trim', 'end', ...selected])).stderr, /CONDITION_FAILED.*machine\//);
  t.match((await loglog(['append', 'hello', ...selected])).stderr, 'INVALID_ARGUMENT');
  for (const change of [['retain'], ['delete', '--yes']])
    t.match((await loglog(['logs', ...change, '_machines'])).stderr, 'is part of the cluster');
});

t.test('dev creates nothing inside a data directory, and its advice works', async (t) => {
  await application.close();
  const dev = ['dev', '--nodes', '1', '--port', String(await freeBasePort(1))];
  const before = await readdir(directory, { recursive: true });
  const refusal =
    /^error: DIRECTORY_NOT_EMPTY .*loglog-data is the data directory of an application/;
  for (const [flags, cwd] of [
    [['--data', 'loglog-data'], project],
    [['--data', 'loglog-data/a/b'], project],
    [[], directory],
  ] as const) {
    const { status, stderr } = await loglog([...dev, ...flags], {}, cwd);
    t.not(status, 0);
    t.match(stderr, refusal);
    t.match(stderr, "'loglog dev --data loglog-dev'");
  }
  t.same(await readdir(directory, { recursive: true }), before);

  const runDev = async (cwd: string): Promise<void> => {
    const child = spawn(process.execPath, [loglogProgram, ...dev], { cwd });
    const ended = resultOf(child);
    await new Printed(child).match(/Ctrl-C/).finally(() => child.kill('SIGTERM'));
    await ended;
  };
  await runDev(project);
  const ofDev = join(project, 'loglog-dev');
  await t.rejects(open({ directory: ofDev, handleSignals: false }), {
    code: 'DIRECTORY_NOT_EMPTY',
    message: /as 'loglog dev' creates it; choose another directory/,
  });
  t.same(await readdir(ofDev), ['.gitignore', 'n1']);

  const earlier = await temporaryDirectory(t);
  const options = { directory: join(earlier, 'loglog-data'), handleSignals: false };
  await rename(ofDev, options.directory);
  await runDev(earlier);
  t.same(await readdir(earlier), ['loglog-data'], 'dev continues the cluster in loglog-data');
  await t.rejects(open(options), /rename its directory to loglog-dev/);
  await rename(options.directory, join(earlier, 'loglog-dev'));
  await runDev(earlier);
  await t.resolves((await open(options)).close());
});
