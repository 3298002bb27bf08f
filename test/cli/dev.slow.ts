import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { mainFile, planNodes } from '../../cli/serve/local-cluster.js';
import { ConsoleSocket } from '../console/console-socket.js';
import { codeIn } from '../manual/runbooks/manual.js';
import { repositoryRoot } from '../project/repository.js';
import { freeBasePort } from '../support/ports.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { CommandResult } from './shell.js';
import { Printed, resultOf, Shell } from './shell.js';

const startFile = join(dirname(mainFile), 'start.js');
const port = await freeBasePort(3);
const shell = new Shell(planNodes('', port, 3).map(({ address }) => address));
const data = await temporaryDirectory(t);

interface Dev {
  readonly child: ChildProcessWithoutNullStreams;
  readonly result: Promise<CommandResult>;
  readonly printed: Printed;
  readonly processIds: ReadonlyMap<string, number>;
  readonly leader: string;
}

/** Resolves when `loglog dev` has printed everything that it prints at the start. */
async function startDev(t: Test, ...flags: string[]): Promise<Dev> {
  const args = ['dev', '--data', data, '--port', String(port), '--log-level', 'warn'];
  args.push('--http', String(port + 5), ...flags);
  // Variables of `loglog serve` say nothing to the nodes of `loglog dev`: with this one they would not start.
  const child = shell.start(args, { LOGLOG_JOIN: '127.0.0.1:1' });
  const result = resultOf(child);
  t.teardown(async () => {
    child.kill('SIGTERM');
    await result;
  });
  const printed = new Printed(child);
  const [, metrics = ''] = await printed.match(/^metrics of n1 are at (http:.*)$/);
  t.equal((await fetch(metrics)).status, 200);
  t.equal((await fetch(new URL('/console/', metrics))).status, 200);
  await printed.match(/Ctrl-C/);
  const [, leader = ''] = await printed.match(/^(n\d) leads, term \d+$/);
  const processIds = new Map<string, number>();
  for (const line of printed.lines) {
    const [, id, processId] = /^(n\d) serves clients on .*, process (\d+)/.exec(line) ?? [];
    if (id !== undefined) processIds.set(id, Number(processId));
  }
  return { child, result, printed, processIds, leader };
}

function isRunning(processId: number): boolean {
  try {
    process.kill(processId, 0);
    return true;
  } catch {
    return false;
  }
}

async function untilEnded(processIds: Iterable<number>): Promise<void> {
  for (const processId of processIds) {
    while (isRunning(processId)) await sleep(50);
  }
}

/** Runs the event store of the guide as a client of the cluster, and looks for its stream in the console. */
async function servesEventStore(t: Test, address: string, consoleUrl: string): Promise<void> {
  const [program = ''] = codeIn('streams.md: Change an aggregate', 1);
  const env = { ...process.env, LOGLOG_CLUSTER: address };
  const args = ['--input-type=module', '--eval', program];
  const { stdout, stderr } = await resultOf(
    spawn(process.execPath, args, { cwd: repositoryRoot, env }),
  );
  t.same([String(stdout), stderr], ["[ { type: 'placed' }, { type: 'paid' } ]\n", '']);
  const page = await ConsoleSocket.open(t, consoleUrl);
  const { streams } = await page.ask('streams', { prefix: '' });
  t.same(
    streams.map(({ path }) => path),
    ['orders/17'],
  );
  t.same((await page.ask('groups', {})).groups, []);
}

t.test('dev survives a killed leader and prints how to start it again', async (t) => {
  const dev = await startDev(t);
  t.equal(dev.processIds.size, 3);
  await shell.append([], 'before\n');

  const killed = dev.printed.lines.length;
  process.kill(Number(dev.processIds.get(dev.leader)), 'SIGKILL');
  await shell.append([], 'after\n');
  await dev.printed.match(new RegExp(`^${dev.leader}, process \\d+, ended: SIGKILL$`), killed);
  const [, newLeader] = await dev.printed.match(/^(n\d) leads, term \d+$/, killed);
  t.not(newLeader, dev.leader);
  const [, command = ''] = await dev.printed.match(/^ {2}(\S.* serve .*)$/, killed);

  spawn(command, { shell: true, stdio: 'ignore' });
  const back = new RegExp(`^${dev.leader} is back, process (\\d+)$`);
  const processId = Number((await dev.printed.match(back, killed))[1]);
  t.teardown(async () => {
    process.kill(processId, 'SIGKILL');
    await untilEnded([processId]);
  });
  for (const id of dev.processIds.keys()) {
    const cat = await shell.output(['cat', '--frame', 'line', '--node', id]);
    t.equal(cat.toString(), 'before\nafter\n', id);
  }

  // Nodes do not outlive a dev that is killed, except for the one started by hand.
  dev.child.kill('SIGKILL');
  await untilEnded(dev.processIds.values());
});

t.test('dev continues with its data and stops its nodes, without a warning', async (t) => {
  const dev = await startDev(t);
  t.same(await shell.lines('tail'), ['before', 'after']);
  const [, url = ''] = await dev.printed.match(/^the console is at (\S+)$/);
  await servesEventStore(t, `127.0.0.1:${port}`, url);
  dev.child.kill('SIGINT');
  const { status, stderr } = await dev.result;
  t.equal(status, 0);
  t.equal(stderr, '', 'a healthy cluster logs no warning');
  t.notOk([...dev.processIds.values()].some(isRunning));
});

t.test('dev passes --keep-history to its nodes', { skip: atQuickSize }, async (t) => {
  const dev = await startDev(t, '--keep-history');
  t.match(await shell.run(['reclaim']), { stderr: /runs with keepHistory/ });
  dev.child.kill('SIGINT');
  await dev.result;
});

t.test(
  'dev names no leader when a majority of the nodes is gone',
  { skip: atQuickSize },
  async (t) => {
    const dev = await startDev(t);
    const killed = dev.printed.lines.length;
    for (const [id, processId] of dev.processIds) {
      if (id !== dev.leader) process.kill(processId, 'SIGKILL');
    }
    const [line] = await dev.printed.match(/^no leader.*$|^n\d leads.*$/, killed);
    t.equal(line, 'no leader: a majority of the nodes must be running');
  },
);

t.test('npm start runs a cluster, on other ports if its own are in use', async (t) => {
  const occupant = createServer();
  occupant.once('error', () => t.comment('another program has port 7600, which does as well'));
  occupant.listen(7600, '127.0.0.1');
  t.teardown(() => occupant.close());
  const child = spawn(process.execPath, [startFile], { cwd: await temporaryDirectory(t) });
  t.teardown(() => void child.kill('SIGKILL'));
  const printed = new Printed(child);
  const [, directory = ''] = await printed.match(/^starting 3 nodes, data in (\/\S+)$/);
  const [, address = ''] = await printed.match(/^n2 serves clients on (127\.0\.0\.1:\d+), /);
  await printed.match(/Ctrl-C/);
  const [, url = ''] = await printed.match(/^the console is at (\S+)$/);
  t.match(await (await fetch(url)).text(), '<title>LogLog');
  t.equal(printed.lines.filter((line) => line.startsWith('appended ')).length, 3);
  t.equal(printed.lines.filter((line) => line.startsWith('read ')).length, 3);
  t.equal((await new Shell([address]).lines('tail')).length, 3);
  await servesEventStore(t, address, url);
  child.kill('SIGINT');
  t.same(await once(child, 'exit'), [0, null]);
  t.equal(existsSync(directory), false, 'the temporary directory is removed');
});
