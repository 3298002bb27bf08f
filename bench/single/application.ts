/** The parent's end of application-process.ts. */
import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import type { Commands } from './application-process.js';
import type { Plan } from './event-logs.js';

export class Application {
  /** The time from the start of the process to its first durable append. */
  readonly startMs: number;
  readonly #child: ChildProcess;

  static async start(plan: Plan): Promise<Application> {
    await mkdir(plan.directory, { recursive: true });
    const program = new URL('application-process.js', import.meta.url);
    const child = fork(program, [JSON.stringify(plan)], { execArgv: ['--no-warnings'] });
    return new Application(child, (await replyOf(child)) as number);
  }

  private constructor(child: ChildProcess, startMs: number) {
    this.#child = child;
    this.startMs = startMs;
  }

  /** One command at a time. */
  ask<Name extends keyof Commands>(
    name: Name,
    ...args: Parameters<Commands[Name]>
  ): ReturnType<Commands[Name]> {
    this.#child.send([name, ...args]);
    return replyOf(this.#child) as ReturnType<Commands[Name]>;
  }

  /** Closes the log, and waits for the end of the process. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#child.connected) return;
    await this.ask('close');
    const exited = once(this.#child, 'exit');
    this.#child.disconnect();
    await exited;
  }
}

function replyOf(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const onExit = (status: number | null) =>
      reject(new Error(`an application ended with status ${status}`));
    child.once('exit', onExit).once('message', ({ result }: { result: unknown }) => {
      child.off('exit', onExit);
      resolve(result);
    });
  });
}
