/** Runs application-main.ts in a process of its own. */
import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { OpenOptions } from '../../../index.js';
import type { steps } from './application-main.js';

type Steps = typeof steps;

const main = fileURLToPath(new URL('application-main.js', import.meta.url));

/** A step that waits for disk space would never end. */
const stepMsMax = 45_000;

export class Application {
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;

  static async open(options: OpenOptions): Promise<Application> {
    const application = new Application(options);
    await application.#reply('open');
    return application;
  }

  private constructor(options: OpenOptions) {
    this.#child = fork(main, [JSON.stringify(options)]);
    this.#exited = once(this.#child, 'exit');
  }

  /** One call at a time. */
  async call<Name extends keyof Steps>(name: Name, ...args: Parameters<Steps[Name]>) {
    this.#child.send({ name, args });
    return (await this.#reply(name)) as Awaited<ReturnType<Steps[Name]>>;
  }

  async close(): Promise<void> {
    await this.call('close');
    await this.kill();
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.#exited;
  }

  async #reply(step: string): Promise<unknown> {
    const beganMs = performance.now();
    const signal = AbortSignal.timeout(stepMsMax);
    const [reply] = await Promise.race([
      once(this.#child, 'message', { signal }).catch(() => []),
      this.#exited.then(() => []),
    ]);
    if (reply === undefined) throw new Error(`step ${step} has failed or timed out`);
    console.log(`${step}: ${Math.round(performance.now() - beganMs)} ms`);
    return reply.value;
  }
}
