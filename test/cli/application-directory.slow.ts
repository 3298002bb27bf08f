/** Commands that were meant for a development cluster, run where an application keeps its data. */
import { spawn } from 'node:child_process';
import { mkdir, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { open } from '../../index.js';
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
let application = await open({ directory, handleSignals: false, logger });
t.teardown(() => application.close());
await application.streams.create('chat', { content: { text: 'hi' } });
await application.keys.set('session/1', 'ada');

const terminal = { NODE_OPTIONS: '--import=data:text/javascript,process.stdout.isTTY=true' };

function loglog(args: string[], variables = {}, cwd = project): Promise<CommandResult> {
  const env = { ...process.env, ...variables };
  return resultOf(spawn(process.execPath, [loglogProgram, ...args], { cwd, env }));
}

/** Runs the command at the end of a warning, in another directory. */
function follow(advice: RegExp, { stderr }: CommandResult): Promise<CommandResult> {
  return resultOf(spawn('sh', ['-c', advice.exec(stderr)?.[1] ?? 'false']));
}

t.test('tail decodes records for a person, and leaves them to a script', async (t) => {
  const printed = async (args: string[], variables = {}): Promise<string> =>
    (await loglog(args, variables)).stdout.toString('latin1');
  const decoded = await printed(['tail'], terminal);
  t.match(decoded, '[streams: create chat contentType=application/json] [{"text":"hi"}]\n');
  t.notMatch(decoded, 'LLm1');
  t.match(await printed(['tail', '--records', 'raw'], terminal), /^LLm1/);
  t.match(await printed(['tail']), 'LLm1\u0007streams');
  t.notMatch(await printed(['tail', '--json'], terminal), 'operations');
});

t.test('an append to a named log causes no warning', async (t) => {
  await application.client.logs.create('notes');
  t.match(await loglog(['append', '--log', 'notes', 'hello']), { status: 0, stderr: /^$/ });
  t.match(await loglog(['reclaim']), { status: 0, stderr: /^$/ });
});

t.test('append warns, and the advice deletes the entry and nothing else', async (t) => {
  const appended = await loglog(['append', 'hello']);
  t.match(appended, {
    status: 0,
    stderr: /^warning: .*stops the reclaiming.*'loglog reclaim'.*\n$/,
  });
  const offset = Number(appended.stdout);

  const consumer = application.client.cursor('mine');
  await consumer.save(0);
  const { stderr } = await loglog(['reclaim']);
  t.match(stderr, /cannot be deleted safely while cursor "mine" is before offset/);
  t.notMatch(stderr, ' trim ');
  await consumer.remove();

  const advised = await loglog(['reclaim']);
  t.same([advised.status, String(advised.stdout)], [0, 'reclaiming is on\n']);
  t.match(advised.stderr, `your own entry at offset ${offset} stops reclaiming`);
  t.equal(String((await follow(/entries with: (.*)/, advised)).stdout), 'hello\n', 'it is kept');
  t.match(await follow(/, run: (.*)/, advised), { status: 0 });

  await application.close();
  // Without their stores, the machines have only what the trim has left in the log.
  for (const store of ['streams', 'jobs']) await rm(join(directory, store), { recursive: true });
  warnings.length = 0;
  application = await open({ directory, handleSignals: false, logger });
  t.equal(String((await follow(/entries with: (.*)/, advised)).stdout), '');
  t.match(await loglog(['reclaim']), { status: 0, stderr: /^$/ });
  t.equal((await application.keys.get('session/1'))?.value, 'ada');
  for await (const { messages } of application.streams.read('chat'))
    t.same(messages, [{ text: 'hi' }]);
  t.same(warnings, []);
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
