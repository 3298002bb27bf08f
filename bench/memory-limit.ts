/** Runs programs under a memory limit, as a container does. It needs Linux, and the permission to create cgroups. */
import { Option } from 'commander';
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { countRange, number } from '../test/support/command-line.js';

export interface LimitFlags {
  readonly limit?: number;
  readonly cgroup?: string;
}

export const limitOptions: readonly Option[] = [
  number('--limit <MiB>', 'the memory limit of each node', countRange),
  new Option('--cgroup <directory>', 'the parent of their cgroups (default: that of this process)'),
];

export type CommandLine = readonly [command: string, args: readonly string[]];

export class MemoryLimits {
  readonly #flags: LimitFlags;
  readonly #groups: string[] = [];

  constructor(flags: LimitFlags) {
    this.#flags = flags;
  }

  /** Returns a command line that runs the given one in a new cgroup, without swap. */
  apply([command, args]: CommandLine): CommandLine {
    const { limit, cgroup } = this.#flags;
    if (limit === undefined) return [command, args];
    const group = join(cgroup ?? ownGroup(), `loglog-${process.pid}-${this.#groups.length}`);
    mkdirSync(group);
    this.#groups.push(group);
    const bytes = limit * 2 ** 20;
    const [memory, swap, swapBytes] = existsSync(join(group, 'cgroup.controllers'))
      ? ['memory.max', 'memory.swap.max', 0]
      : ['memory.limit_in_bytes', 'memory.memsw.limit_in_bytes', bytes];
    if (!existsSync(join(group, memory)))
      throw new Error(`${group} has no memory controller; choose another parent with --cgroup`);
    writeFileSync(join(group, memory), String(bytes));
    if (existsSync(join(group, swap))) writeFileSync(join(group, swap), String(swapBytes));
    return ['sh', ['-c', 'echo $$ >"$0/cgroup.procs" && exec "$@"', group, command, ...args]];
  }

  /** The programs must have ended. */
  remove(): void {
    for (const group of this.#groups.splice(0)) rmdirSync(group);
  }
}

function ownGroup(): string {
  const groups = readFileSync('/proc/self/cgroup', 'utf8');
  const version1 = /^\d+:memory:(.*)$/m.exec(groups)?.[1];
  return version1 === undefined
    ? join('/sys/fs/cgroup', /^0::(.*)$/m.exec(groups)?.[1] ?? '')
    : join('/sys/fs/cgroup/memory', version1);
}
