/** Runs the recipes of the manual, unchanged, under the faults of injected-fault.ts. */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { transform } from 'esbuild';
import type { Test } from 'tap';
import { open } from '../../../index.js';
import { installPacked } from '../../support/installed-package.js';
import { freePorts, HostProcess, until } from '../../support/host-process.js';
import { repositoryRoot } from '../../project/repository.js';
import type { Fault, Plan } from './injected-fault.js';
import type { Recipe, Script, Server, Worker } from './inventory.js';
import { ownPackages } from './inventory.js';

const deadlineMs = 45_000;
const slowHandler: Fault = 'SIGTERM with a slow handler';

/** A project with the packed package, whose `open` causes the fault in `RECIPE_PLAN` if that is set. */
export async function installProject(t: Test, ...packages: string[]): Promise<string> {
  const { directory } = await installPacked(t, ...packages);
  for (const name of ownPackages)
    await symlink(
      join(repositoryRoot, 'node_modules', name),
      join(directory, 'node_modules', name),
    );
  const installed = join(directory, 'node_modules/@loglog/loglog');
  const manifest = JSON.parse(await readFile(join(installed, 'package.json'), 'utf8'));
  const real = manifest.exports['.'].default as string;
  const entry = `
    import { open as realOpen } from '${real}';
    export * from '${real}';
    const { RECIPE_PLAN, RECIPE_BULLMQ } = process.env;
    const fault = RECIPE_PLAN && (await import('${new URL('injected-fault.js', import.meta.url).href}'));
    const bullmq = RECIPE_BULLMQ && (await import('bullmq'));
    export const open = fault ? fault.withFault(realOpen, import.meta.url, bullmq?.Worker) : realOpen;`;
  manifest.exports['.'].default = './with-fault.js';
  await writeFile(join(installed, 'with-fault.js'), entry);
  await writeFile(join(installed, 'package.json'), JSON.stringify(manifest));
  return directory;
}

/** Resolves with the exit status or the signal. */
export async function endOf(host: HostProcess): Promise<number | string> {
  let hasEnded = false;
  void host.exited.then(() => (hasEnded = true));
  await until('the process to end', () => hasEnded, deadlineMs).catch(() => host.kill());
  return host.exited;
}

/** One recipe under one fault, in a directory of its own. */
interface Run {
  readonly fault: Fault;
  readonly isTakeover: boolean;
  readonly port: number;
  readonly directory: string;
  start(args?: string[]): HostProcess;
  arm(): Promise<void>;
  count(event: string): number;
  /** Fails with the output of the recipe. */
  until(what: string, attempt: () => unknown): Promise<unknown>;
}

async function checkScript(t: Test, run: Run, script: Script, hasJob: boolean): Promise<void> {
  const { output, outputIfWatchEnds } = script;
  await run.arm();
  const host = run.start();
  const status = await endOf(host);
  if (run.fault === 'SIGTERM') {
    t.ok(status === 'SIGTERM' || (status === 0 && host.output === output), `it ends: ${status}`);
    t.equal(host.output, output.slice(0, host.output.length), 'it prints nothing else');
  } else if (run.fault === slowHandler && host.output === outputIfWatchEnds) {
    t.equal(status, 0, 'the watch ends without an error');
  } else {
    t.strictSame([status, host.output], [0, output]);
  }
  if (hasJob) t.ok(run.count('job finished') > 0, 'the job has finished');
}

async function checkServer(t: Test, run: Run, server: Server): Promise<void> {
  const host = run.start(server.args?.(run.port));
  t.match(
    await run.until('the server', () => server.ask(run.port)),
    server.answer,
    'before the fault',
  );
  await run.arm();
  const answer = await server.ask(run.port).catch(() => undefined);
  // Without a handler that waits for it, a request is cut off, as in any Node.js program.
  const mayCutOff = run.fault === 'SIGTERM' || (!run.isTakeover && server.args !== undefined);
  if (answer !== undefined || !mayCutOff) t.match(answer, server.answer, 'during the fault');
  if (run.isTakeover) {
    await run.until('the fault', () => existsSync(join(run.directory, 'fired')));
    t.match(await server.ask(run.port), server.answer, 'after the fault');
    void host.stop();
  }
  t.equal(await endOf(host), server.status ?? (run.fault === slowHandler ? 0 : 'SIGTERM'));
  t.notMatch(host.output, /error|warn|CLOSED/i);
}

async function checkWorker(t: Test, run: Run, { verb, status }: Worker): Promise<void> {
  let expected = '';
  const order = async (item: string): Promise<void> => {
    if (verb === undefined) return;
    await using loglog = await open({
      directory: join(run.directory, 'data'),
      handleSignals: false,
    });
    await loglog.streams.create('orders', { contentType: 'application/json' });
    await loglog.streams.append('orders', { item });
    expected += `${verb} ${item}\n`;
  };
  await order('tea');
  await run.arm();
  const host = run.start();
  await run.until('the job', () => run.count('job finished') > 0);
  if (run.isTakeover) {
    await order('milk');
    await run.until('the next job', () => host.output.length >= expected.length);
    void host.stop();
  }
  t.strictSame(
    [await endOf(host), host.output],
    [status ?? (run.fault === slowHandler ? 0 : 'SIGTERM'), expected],
  );
  if (verb === undefined) return;
  await using loglog = await open({ directory: join(run.directory, 'data'), handleSignals: false });
  t.has(await loglog.streams.groups.list(), [{ pending: 0, leased: 0 }], 'its progress is saved');
}

/** Returns the name of the file to run. */
async function writeFiles({ files, file }: Recipe, directory: string): Promise<string> {
  const compiledName = (name: string): string => name.replace(/\.m?ts$/, '.mjs');
  const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } };
  for (const [name, source] of Object.entries(files)) {
    const path = join(directory, compiledName(name));
    const compiled =
      name.endsWith('ts') && (await transform(source, { loader: 'ts', tsconfigRaw }));
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, compiled ? compiled.code : source);
  }
  return compiledName(file);
}

/** Resolves with the ID of a process that has the directory open. */
async function startOwner(
  t: Test,
  cwd: string,
  variables: Record<string, string>,
): Promise<number> {
  const source = `await (await import('@loglog/loglog')).open(); console.log(process.pid);`;
  const command = [process.execPath, '--input-type=module', '--eval', source];
  const owner = new HostProcess(t, cwd, command, variables);
  return Number(await until('the owner', () => /^\d+$/m.exec(owner.output)?.[0], deadlineMs));
}

/** A process that has lost its parent may stay a zombie in a container. */
function isRunning(pid: string): boolean {
  try {
    process.kill(Number(pid), 0);
    return !existsSync('/proc') || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

async function check(t: Test, project: string, recipe: Recipe, fault: Fault): Promise<void> {
  const { use } = recipe;
  if (use === undefined || use.kind === 'excluded') throw new Error(`${recipe.name} cannot run`);
  const moment = momentOf(recipe);
  const directory = await mkdtemp(join(project, 'run-'));
  const file = await writeFiles(recipe, directory);
  const [port = 0, nodePort] = await freePorts(2);
  const address = `127.0.0.1:${nodePort}`;
  const isTakeover = fault.startsWith('owner');
  const isClient = 'isClient' in use;
  const node = {
    LOGLOG_DATA: 'data',
    ...((isClient || 'listens' in use) && { LOGLOG_LISTEN: address }),
  };
  const ownerPid = isTakeover || isClient ? await startOwner(t, directory, node) : undefined;
  // A client cannot take over, so another process must.
  if (isTakeover && isClient) await startOwner(t, directory, node);
  const usesBullMq = recipe.files[recipe.file]?.includes("from 'bullmq'") === true;
  const plan: Plan = { fault, moment, ownerPid, mustExit: usesBullMq && use.kind === 'worker' };
  const variables = {
    ...(isClient ? { LOGLOG_CLUSTER: address } : node),
    ...(usesBullMq && { RECIPE_BULLMQ: '1' }),
    RECIPE_PLAN: JSON.stringify(plan),
    HOST: '127.0.0.1',
    PORT: String(port),
    SESSION_SECRET: 'test',
  };
  await writeFile(join(directory, 'events'), '');
  const events = (): string => readFileSync(join(directory, 'events'), 'utf8');
  let host: HostProcess | undefined;
  const run: Run = {
    fault,
    isTakeover,
    port,
    directory,
    start: (args = [file]) =>
      (host = new HostProcess(t, directory, [process.execPath, ...args], variables)),
    arm: () => writeFile(join(directory, 'armed'), ''),
    count: (event) =>
      events()
        .split('\n')
        .filter((line) => line === event).length,
    until: (what, attempt) =>
      until(what, attempt, deadlineMs).catch((error: Error) => {
        throw new Error(`${error.message}; the output is: ${host?.output}`);
      }),
  };
  if (use.kind === 'script') await checkScript(t, run, use, moment === 'job');
  else if (use.kind === 'server') await checkServer(t, run, use);
  else await checkWorker(t, run, use);

  t.ok(existsSync(join(directory, 'fired')), 'the fault has happened');
  // A host with a handler of its own ends the process without waiting for others.
  if (fault === slowHandler && !('status' in use))
    t.ok(run.count('handler finished') > 0, 'the handler has finished');
  const pids = events().match(/(?<=^process )\d+/gm) ?? [];
  const survivors = (): string[] => pids.filter(isRunning);
  await until('its other processes', () => survivors().length === 0, 10_000).catch(() => {});
  t.equal(survivors().length, 0, 'no process is left');
  for (const pid of survivors()) process.kill(Number(pid), 'SIGKILL');
}

function momentOf({ files, file, use }: Recipe): Plan['moment'] {
  // A signal before the job would rightly keep the job from starting.
  if (/\.consume\(|new Worker\(|locks\.request\(/.test(files[file] ?? '')) return 'job';
  // The first call of a script often only creates a stream or log.
  return use?.kind === 'script' ? 2 : 1;
}

const faults: readonly Fault[] = ['owner killed', slowHandler, 'SIGTERM', 'owner stopped'];

/** Adds a subtest for each recipe and fault. A sample gives each recipe one of the faults, in turn. */
export function testRecipes(
  t: Test,
  project: string,
  recipes: readonly Recipe[],
  extent: 'all' | 'sample',
): void {
  const runnable = recipes.filter(({ use }) => use?.kind !== 'excluded');
  for (const [index, recipe] of runnable.entries())
    for (const fault of faults.filter((_, i) => extent === 'all' || i === index % faults.length))
      void t.test(`${recipe.name}, ${fault}`, { timeout: 120_000 }, (t) =>
        check(t, project, recipe, fault),
      );
}
