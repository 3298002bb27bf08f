/** The CPU time of three idle nodes: alone, with idle clients, and with clients that follow the log. */
import { Command } from 'commander';
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as LogLog from '../index.js';
import { countRange, number } from '../test/support/command-line.js';
import { importFrom } from './checkout.js';
import { runProgram } from './command.js';
import { systems } from './links/systems.js';
import { median } from './ratio.js';
import { table } from './report.js';
import { inDirectory } from './run.js';
import { killServers, planServers, ServerProcess } from './servers.js';

interface Flags {
  readonly checkouts: readonly string[];
  readonly clients: number;
  readonly seconds: number;
  readonly rounds: number;
}

const startupMs = 20_000;

/** Two of a client's periodic checks. */
const settleMs = 10_000;

const command = new Command('idle')
  .description('measures the CPU time of three idle nodes, in percent of one core')
  .option('--checkouts <directory...>', 'built checkouts, which take turns', ['.'])
  .addOption(number('--clients <count>', 'clients', countRange, 1000))
  .addOption(number('--seconds <count>', 'duration of each measurement', countRange, 15))
  .addOption(number('--rounds <count>', 'turns of each checkout', countRange, 3));

async function cpuMicros(connect: () => Promise<LogLog.Client>): Promise<number> {
  await using client = await connect();
  let micros = 0;
  for (const node of (await client.status()).nodes) {
    if (!node.reachable) throw node.error;
    micros += node.cpuMicros;
  }
  return micros;
}

async function follow(client: LogLog.Client): Promise<void> {
  for await (const _ of client.read({ follow: true }));
}

async function measure(checkout: string, directory: string, flags: Flags): Promise<number[]> {
  const loglog = (await importFrom(checkout, '@loglog/loglog')) as typeof LogLog;
  const plans = await planServers(directory);
  const servers = plans.map((plan) => {
    const [program = '', ...args] = systems.loglog.serve(plan, plans, resolve(checkout));
    return new ServerProcess(program, [...args, '--streams', `${plan.host}:0`], plan);
  });
  const connect = (): Promise<LogLog.Client> =>
    loglog.connect(plans.map(({ host, port }) => `${host}:${port}`));
  const percentAfter = async (delayMs: number): Promise<number> => {
    await sleep(delayMs);
    const before = await cpuMicros(connect);
    await sleep(1000 * flags.seconds);
    return ((await cpuMicros(connect)) - before) / flags.seconds / 10_000;
  };
  const clients: LogLog.Client[] = [];
  try {
    const alone = await percentAfter(startupMs);
    while (clients.length < flags.clients) clients.push(await connect());
    const idle = await percentAfter(settleMs);
    for (const client of clients) {
      void follow(client);
      // Independent clients do not check their nodes in step.
      await sleep(settleMs / 2 / clients.length);
    }
    return [alone, idle, await percentAfter(settleMs)];
  } finally {
    await Promise.all(clients.map((client) => client.close()));
    await killServers(servers);
  }
}

await runProgram(command, async (flags: Flags) => {
  const runs = flags.checkouts.map((checkout) => ({ checkout, results: [] as number[][] }));
  for (let round = 0; round < flags.rounds; round += 1)
    for (const { checkout, results } of runs)
      results.push(await inDirectory(tmpdir(), 'idle', (own) => measure(checkout, own, flags)));
  const columns = ['no client', 'idle clients', 'following clients'];
  const rows = runs.map(({ checkout, results }) => [
    checkout,
    ...columns.map((_, i) => `${median(results.map((result) => result[i] ?? 0)).toFixed(1)} %`),
  ]);
  console.log(table([['checkout', ...columns], ...rows]).join('\n'));
});
