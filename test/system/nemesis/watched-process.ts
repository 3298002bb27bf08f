/** One `loglog serve` process, whether anybody asked it to end, and what it logged last. */
import type { ChildProcess } from 'node:child_process';
import { spawn } from 'node:child_process';
import type { NodePlan } from '../../../cli/serve/local-cluster.js';
import { NodeProcess } from '../../../cli/serve/local-cluster.js';
import { lastLinesOf } from '../../support/processes.js';
import { loglogProgram } from '../../support/program.js';

export interface ProcessEnd {
  /** `exit status 1`, `SIGKILL`. */
  readonly how: string;
  /** Nobody here asked for it. */
  readonly isUnexpected: boolean;
  /** The last lines that it logged. */
  readonly lastLines: readonly string[];
}

export class WatchedProcess {
  readonly ended: Promise<ProcessEnd>;
  readonly #node: NodeProcess;
  #isRunning = true;
  #isExpectedToEnd = false;
  #isKilled = false;
  #paused: ChildProcess | undefined;

  /** What it logs is added to `logFile`. */
  constructor(plan: NodePlan, args: readonly string[], logFile: string) {
    this.#node = new NodeProcess(plan, args, { file: logFile }, loglogProgram);
    this.ended = this.#node.ended.then((how) => {
      this.#isRunning = false;
      return { how, isUnexpected: !this.#isExpectedToEnd, lastLines: lastLinesOf(logFile) };
    });
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** Somebody has asked it to end. */
  get isEnding(): boolean {
    return this.#isExpectedToEnd;
  }

  /** Somebody has killed it, perhaps while it was stopping. */
  get isKilled(): boolean {
    return this.#isKilled;
  }

  /** Resolves once it serves clients, or with how it ended before that. */
  serving(): Promise<ProcessEnd | undefined> {
    return this.#node.serving().then(
      () => undefined,
      () => this.ended,
    );
  }

  async kill(): Promise<ProcessEnd> {
    return this.end('SIGKILL');
  }

  /** Resolves when it has ended. */
  async end(signal: 'SIGKILL' | 'SIGTERM'): Promise<ProcessEnd> {
    this.#isExpectedToEnd = true;
    this.#isKilled ||= signal === 'SIGKILL';
    this.resume();
    this.#node.signal(signal);
    return this.ended;
  }

  /** SIGSTOP until `resume`, or until this process ends, however it does. */
  pause(): void {
    if (!this.isRunning || this.#paused !== undefined) return;
    const { processId } = this.#node;
    const script = `kill -STOP ${processId}; read -r line; kill -CONT ${processId}`;
    this.#paused = spawn('sh', ['-c', script], { stdio: ['pipe', 'ignore', 'ignore'] });
  }

  resume(): void {
    this.#paused?.stdin?.end();
    this.#paused = undefined;
    // The process behind the pipe may be slower than what comes next.
    this.#node.signal('SIGCONT');
  }

  /** For an exit handler: at once, and without waiting. */
  abandon(): void {
    this.#isExpectedToEnd = true;
    this.#node.signal('SIGKILL');
  }
}
