/** Starts and stops a long-running child process. */
import type { ChildProcess } from 'node:child_process';
import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { assert } from '../../proto/errors.js';

/** `serve` stops within 5 s. After this it is killed. */
const stopTimeoutMs = 6000;

/** The stderr of this process, or a file to append to. */
export type LogTarget = 'inherit' | { readonly file: string };

export interface SubprocessOptions {
  readonly env: NodeJS.ProcessEnv;
  readonly log: LogTarget;
  readonly cwd?: string;
  /** The child reports over an IPC channel, so its stdout is discarded instead of logged. */
  readonly ipc?: boolean;
}

export class Subprocess {
  readonly processId: number;
  /** Resolves with how the process ended: `exit status 1`, `SIGKILL`. */
  readonly ended: Promise<string>;
  protected readonly child: ChildProcess;

  constructor(command: string, args: readonly string[], { env, log, cwd, ipc }: SubprocessOptions) {
    const output = log === 'inherit' ? log : openSync(log.file, 'a');
    try {
      // Its own process group keeps Ctrl-C from the child: this process stops it in order.
      this.child = spawn(command, args, {
        detached: true,
        windowsHide: true,
        env,
        cwd,
        stdio: ipc === true ? ['ignore', 'ignore', output, 'ipc'] : ['ignore', output, output],
      });
    } finally {
      if (output !== 'inherit') closeSync(output);
    }
    const { pid } = this.child;
    assert(pid !== undefined, `${command} can be started`);
    this.processId = pid;
    this.ended = new Promise((resolve) => {
      this.child.once('exit', (status, signal) => resolve(signal ?? `exit status ${status}`));
    });
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  async stop(): Promise<void> {
    this.signal('SIGTERM');
    const timer = setTimeout(() => this.signal('SIGKILL'), stopTimeoutMs);
    await this.ended;
    clearTimeout(timer);
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.ended;
  }
}
