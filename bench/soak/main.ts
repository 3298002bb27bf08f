/** The memory of three members under a load that lasts, optionally within a limit. */
import { Command } from 'commander';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connect } from '../../index.js';
import { countRange, number } from '../../test/support/command-line.js';
import { runProgram } from '../command.js';
import type { CommandLine, LimitFlags } from '../memory-limit.js';
import { limitOptions, MemoryLimits } from '../memory-limit.js';
import { table } from '../report.js';
import { inDirectory } from '../run.js';
import type { ServerPlan } from '../servers.js';
import { eventually, killServers, planServers, ServerProcess } from '../servers.js';
import { anonymousBytes, residentBytes } from '../width/usage.js';
import type { Counts, Load } from './member.js';

interface Flags extends LimitFlags {
  readonly checkout: string;
  readonly minutes: number;
  readonly rate: number;
  readonly callers?: number;
  readonly serve?: true;
}

const sampleMs = 100;

const member = fileURLToPath(new URL('member.js', import.meta.url));

const command = new Command('soak')
  .description('prints the memory of three members every minute, and fails if one of them ends')
  .option('--checkout <directory>', 'a built checkout', '.')
  .option('--serve', 'run `loglog serve` and a remote application, instead of embedded members')
  .addOption(number('--minutes <count>', 'duration', countRange, 60))
  .addOption(number('--rate <count>', 'writes per second for each member', countRange, 12))
  .addOption(
    number(
      '--callers <count>',
      'callers for each member that write 1 kB without a pause',
      countRange,
    ).conflicts('rate'),
  );
for (const option of limitOptions) command.addOption(option);

class Soak {
  readonly #flags: Flags;
  readonly #limits: MemoryLimits;
  /** The three members come first. */
  readonly #processes: ServerProcess[] = [];
  readonly #applications: ServerPlan[] = [];
  readonly #peakAnonymousBytes = [0, 0, 0];

  constructor(flags: Flags) {
    this.#flags = flags;
    this.#limits = new MemoryLimits(flags);
  }

  async start(directory: string): Promise<void> {
    const plans = await planServers(directory);
    const secret = randomBytes(32).toString('hex');
    const peers = plans.map(({ id, host, peerPort }) => [id, `${host}:${peerPort}`] as const);
    for (const plan of plans) {
      const [id, data, listen] = [plan.id, join(plan.directory, 'data'), addressOf(plan)];
      const options = { clusterName: 'soak', secret, id, directory: data, listen };
      const args = this.#flags.serve
        ? [
            ...[resolve(this.#flags.checkout, 'dist/cli/main.js'), 'serve'],
            ...['--id', id, '--data', data, '--listen', listen, '--streams', `${plan.host}:0`],
            ...['--peers', peers.map((peer) => peer.join('=')).join()],
          ]
        : this.#application(plan, 1, { ...options, peers: Object.fromEntries(peers) });
      this.#run(this.#limits.apply([process.execPath, args]), plan, { LOGLOG_SECRET: secret });
    }
    if (!this.#flags.serve) return;
    const options = { cluster: plans.map(addressOf), secret };
    await using client = await eventually(this.#processes, () =>
      connect(options.cluster, { secret }),
    );
    await eventually(this.#processes, () => client.append('ready'));
    const plan = { ...(plans[0] as ServerPlan), directory: join(directory, 'application') };
    mkdirSync(plan.directory);
    this.#run([process.execPath, this.#application(plan, plans.length, options)], plan);
  }

  /** Throws if a process has ended. */
  sample(): void {
    for (const each of this.#processes) each.check();
    for (const [at, peak] of this.#peakAnonymousBytes.entries()) {
      // A process that has just been killed has no memory.
      const bytes = anonymousBytes(this.#processIdOf(at));
      if (bytes > peak) this.#peakAnonymousBytes[at] = bytes;
    }
  }

  memory(): string[] {
    return this.#peakAnonymousBytes.map((anonymous, at) => {
      const { now, peak } = residentBytes(this.#processIdOf(at));
      return `${mib(now)} MiB (peak ${mib(peak)}, anonymous ${mib(anonymous)})`;
    });
  }

  total(name: keyof Counts): number {
    const files = this.#applications.map(({ directory }) => join(directory, 'counts'));
    return files
      .filter(existsSync)
      .reduce((sum, file) => sum + (JSON.parse(readFileSync(file, 'utf8')) as Counts)[name], 0);
  }

  async stop(): Promise<void> {
    await killServers(this.#processes);
    this.#limits.remove();
  }

  #application(plan: ServerPlan, members: number, options: object): string[] {
    const { checkout, rate, callers } = this.#flags;
    const load: Load = callers ? { callers: members * callers } : { rate: members * rate };
    this.#applications.push(plan);
    return [member, resolve(checkout), JSON.stringify(load), JSON.stringify(options)];
  }

  #run([program, args]: CommandLine, plan: ServerPlan, variables?: NodeJS.ProcessEnv): void {
    this.#processes.push(new ServerProcess(program, args, plan, variables));
  }

  #processIdOf(at: number): number {
    return (this.#processes[at] as ServerProcess).processId;
  }
}

function addressOf({ host, port }: ServerPlan): string {
  return `${host}:${port}`;
}

function mib(bytes: number): number {
  return Math.round(bytes / 2 ** 20);
}

await runProgram(command, (flags: Flags, signal) =>
  inDirectory(tmpdir(), 'soak', async (directory) => {
    const soak = new Soak(flags);
    try {
      await soak.start(directory);
      console.log(table([['minute', 'writes/s', 'timeouts', 'n1', 'n2', 'n3']]).join('\n'));
      const startMs = performance.now();
      for (let minute = 1, writes = 0; minute <= flags.minutes; minute += 1) {
        while (performance.now() < startMs + 60_000 * minute) {
          await sleep(sampleMs, undefined, { signal });
          soak.sample();
        }
        const before = writes;
        writes = soak.total('writes');
        const rate = Math.round((writes - before) / 60);
        console.log(
          table([
            [String(minute), String(rate), String(soak.total('timeouts')), ...soak.memory()],
          ])[0],
        );
      }
    } finally {
      await soak.stop();
    }
  }),
);
