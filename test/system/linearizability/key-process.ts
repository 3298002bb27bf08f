/** A child process that calls the key-value store. The parent times the calls, so that they share one clock and survive a kill. */
import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { deferred } from '../../../common/call-scope.js';
import type { OpenOptions } from '../../../index.js';
import { LogLogError } from '../../../index.js';
import type { KeyCall, KeyResult } from './key-calls.js';

const main = fileURLToPath(new URL('key-process-main.js', import.meta.url));

export interface Request {
  readonly id: number;
  readonly call: KeyCall | 'owner';
  /** The path of a file. The node's thread dies, and the application is blocked until this exists. Then it makes the call. */
  readonly strandedUntil?: string | undefined;
}

export interface Reply {
  readonly id: number;
  readonly result?: unknown;
  readonly isCached?: boolean;
  readonly error?: Pick<LogLogError, 'code' | 'message' | 'outcome'>;
}

export class KeyProcess {
  /** Rejects if the process ends before `open` has resolved. */
  readonly opened: Promise<unknown>;
  /** The calls that the application has answered in its own thread. */
  cachedReads = 0;
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;
  readonly #pending = new Map<number, (reply: Omit<Reply, 'id'>) => void>();
  #requests = 0;
  #isKilled = false;

  constructor(options: OpenOptions) {
    this.#child = fork(main, [JSON.stringify(options)], { execArgv: ['--no-warnings'] });
    const opened = deferred<void>();
    this.opened = opened.promise;
    this.#child.on('message', (reply: Reply | 'open') =>
      reply === 'open' ? opened.resolve() : this.#pending.get(reply.id)?.(reply),
    );
    this.#ended = once(this.#child, 'close').then(([status]) => {
      const code = this.#isKilled ? 'CLOSED' : 'INTERNAL';
      const message = `the application has ended with status ${status}`;
      opened.reject(new LogLogError(code, message));
      for (const settle of this.#pending.values())
        settle({ error: { code, message, outcome: 'unknown' } });
    });
  }

  get processId(): number | undefined {
    return this.#child.pid;
  }

  get isRunning(): boolean {
    return !this.#isKilled && this.#child.connected;
  }

  /** The outcome is unknown if the process is killed meanwhile. */
  call(call: KeyCall, strandedUntil?: string): Promise<KeyResult> {
    return this.#request(call, strandedUntil) as Promise<KeyResult>;
  }

  /** The ID of the process that runs the node of the directory. */
  owner(): Promise<unknown> {
    return this.#request('owner');
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT'): void {
    this.#child.kill(signal);
  }

  async kill(): Promise<void> {
    this.#isKilled = true;
    this.#child.kill('SIGKILL');
    await this.#ended;
  }

  #request(call: Request['call'], strandedUntil?: string): Promise<unknown> {
    const id = (this.#requests += 1);
    return new Promise((resolve, reject) => {
      this.#pending.set(id, ({ result, error, isCached }) => {
        if (isCached === true) this.cachedReads += 1;
        this.#pending.delete(id);
        if (error === undefined) resolve(result);
        else reject(new LogLogError(error.code, error.message, { outcome: error.outcome }));
      });
      // Sending fails only if the process has ended, which settles the request.
      this.#child.send({ id, call, strandedUntil } satisfies Request, () => undefined);
    });
  }
}
