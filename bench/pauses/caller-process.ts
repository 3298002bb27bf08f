/** The parent's side of caller-main.ts. */
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Subprocess } from '../../cli/serve/subprocess.js';
import { lastLinesOf } from '../../test/support/processes.js';
import type { Host } from '../links/network.js';
import type { Commands } from './caller-main.js';
import type { CallerPlan } from './caller.js';

const program = fileURLToPath(new URL('caller-main.js', import.meta.url));

export class CallerProcess extends Subprocess {
  readonly host: Host;
  readonly #logFile: string;
  readonly #signal: AbortSignal;

  constructor(host: Host, plan: CallerPlan, directory: string, signal: AbortSignal) {
    const file = join(directory, `${plan.name}.txt`);
    super('ip', [...host.exec, process.execPath, program, JSON.stringify(plan)], {
      cwd: directory,
      env: { PATH: process.env['PATH'] },
      log: { file },
      ipc: true,
    });
    this.host = host;
    this.#logFile = file;
    this.#signal = signal;
  }

  /** One command at a time. */
  async run<Name extends keyof Commands>(
    name: Name,
    ...args: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    this.child.send([name, ...args], () => undefined);
    const [{ result, error }] = (await Promise.race([
      once(this.child, 'message', { signal: this.#signal }),
      this.ended.then((how) => [{ error: `the caller ended with ${how}` }]),
    ])) as [{ result: Awaited<ReturnType<Commands[Name]>>; error?: string }];
    if (error === undefined) return result;
    throw new Error([`${name}: ${error}`, ...lastLinesOf(this.#logFile)].join('\n'));
  }

  /** Also ends the commands that the caller has started, which are in its process group. */
  override async kill(): Promise<void> {
    if (this.child.exitCode === null && this.child.signalCode === null)
      process.kill(-this.processId, 'SIGKILL');
    await this.ended;
  }
}
