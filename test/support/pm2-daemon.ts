/** Real PM2, with a daemon that belongs to one test. */
import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { baseVariables } from './host-process.js';

export class Pm2 {
  readonly #directory: string;
  readonly #env: NodeJS.ProcessEnv;

  /** PM2 must be installed in `directory` or above it. The applications inherit `variables`. */
  constructor(directory: string, variables: Readonly<Record<string, string>>) {
    this.#directory = directory;
    this.#env = {
      ...baseVariables,
      ...variables,
      PM2_HOME: join(directory, 'pm2'),
      // No update check, and no agent of its monitoring service.
      PM2_DISCRETE_MODE: 'true',
      PM2_DISABLE_VERSION_CHECK: 'true',
      PM2_NO_INTERACTION: 'true',
    };
  }

  /** Resolves with the output of the command. `kill` ends the daemon and its applications. */
  async run(...args: string[]): Promise<string> {
    const program = createRequire(join(this.#directory, 'package.json')).resolve('pm2/bin/pm2');
    const options = { cwd: this.#directory, env: this.#env };
    return (await promisify(execFile)(process.execPath, [program, ...args], options)).stdout;
  }

  async pids(): Promise<number[]> {
    const instances = JSON.parse(await this.run('jlist')) as { pid: number }[];
    return instances.map(({ pid }) => pid).filter(Boolean);
  }

  /** The content of the log files whose names contain `part`. */
  async logs(part: string): Promise<string> {
    const logs = join(this.#directory, 'pm2', 'logs');
    const names = (await readdir(logs)).filter((name) => name.includes(part));
    return (await Promise.all(names.map((name) => readFile(join(logs, name), 'utf8')))).join('');
  }
}
