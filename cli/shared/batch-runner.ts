/**
 * Runs the command of `--exec` on one batch at a time. Its standard input is a file without a name, not a pipe. Both
 * processes share the file's position, which shows afterwards whether the command has stopped early, however small the
 * batch: `head` and the shell's `read` leave it after their last line, whereas `head` would empty a pipe.
 */
import type { ChildProcess } from 'node:child_process';
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import type { FileHandle } from 'node:fs/promises';
import { open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { systemCodeOf } from '../../common/system-codes.js';
import type { Interruption } from './interruption.js';
import { warn } from './output.js';

/** The time between SIGTERM and SIGKILL. */
const terminationMsMax = 5000;

const groupCheckMs = 20;

/** A process group lets a signal reach every process of a pipeline, and keeps Ctrl-C from cutting a batch short. */
const hasProcessGroups = process.platform !== 'win32';

export class BatchRunner {
  readonly #text: string;
  #child: ChildProcess | undefined;
  /** Settles when the latest run has ended. An aborted run can still be ending when the next is requested. */
  #idle: Promise<unknown> = Promise.resolve();

  constructor(text: string, interruption: Interruption) {
    this.#text = text;
    interruption.onSignal = (isFinal) => {
      if (isFinal) this.#signal('SIGKILL');
      else if (this.#child !== undefined)
        warn('waiting for the command to finish its batch; a second signal ends it');
    };
  }

  /** Resolves if the command has read the whole batch and has exited with status 0. Settles only after its exit. */
  run(batch: Buffer, signals: readonly AbortSignal[]): Promise<void> {
    const run = this.#idle.then(() => this.#run(batch, signals));
    this.#idle = run.catch(() => {});
    return run;
  }

  async #run(batch: Buffer, signals: readonly AbortSignal[]): Promise<void> {
    await using input = await inputFile(batch);
    for (const signal of signals) signal.throwIfAborted();
    const [status, killedBy] = await this.#execute(input, signals);
    for (const signal of signals) signal.throwIfAborted();
    if (killedBy !== null) throw failure(`was ended by ${killedBy}`);
    if (status !== 0) throw failure(`exited with status ${status}`);
    const unreadBytes = (await input.readFile()).length;
    if (unreadBytes === 0) return;
    const advice =
      unreadBytes === batch.length
        ? "it must read its standard input, so if it opens /dev/stdin instead, begin it with 'cat |'"
        : 'it must read all of its standard input';
    throw failure(`left ${unreadBytes} of ${batch.length} bytes unread`, `; ${advice}`);
  }

  async #execute(
    input: FileHandle,
    signals: readonly AbortSignal[],
  ): Promise<[status: number | null, killedBy: string | null]> {
    let timer: NodeJS.Timeout | undefined;
    let isKilled = false;
    const terminate = (): void => {
      this.#signal('SIGTERM');
      timer ??= setTimeout(() => {
        this.#signal('SIGKILL');
        isKilled = true;
      }, terminationMsMax);
    };
    this.#child = spawn(this.#text, {
      shell: true,
      detached: hasProcessGroups,
      stdio: [input.fd, 'inherit', 'inherit'],
    });
    for (const signal of signals) signal.addEventListener('abort', terminate);
    try {
      return (await once(this.#child, 'exit')) as [number | null, string | null];
    } finally {
      // The shell can exit before the processes that it has started.
      const isEnding = (): boolean => timer !== undefined && !isKilled && this.#signal(0);
      while (isEnding()) await sleep(groupCheckMs);
      for (const signal of signals) signal.removeEventListener('abort', terminate);
      clearTimeout(timer);
      this.#child = undefined;
    }
  }

  /** Returns whether a process has received it. */
  #signal(name: NodeJS.Signals | 0): boolean {
    const pid = this.#child?.pid;
    if (pid === undefined) return false;
    try {
      return process.kill(hasProcessGroups ? -pid : pid, name);
    } catch {
      // The processes have exited, or belong to another user, as after sudo.
      return false;
    }
  }
}

function failure(what: string, advice = ''): Error {
  const message = `the command of --exec ${what}, so the next run repeats its batch${advice}`;
  return Object.assign(new Error(message), { code: 'EXEC_FAILED' });
}

/** The file loses its name before it gets the data, so no crash leaves a copy behind. Its position is 0. */
async function inputFile(batch: Buffer): Promise<FileHandle> {
  const path = join(tmpdir(), `loglog-batch-${randomUUID()}`);
  let file: FileHandle | undefined;
  try {
    file = await open(path, 'wx+', 0o600);
    await unlink(path);
    for (let at = 0; at < batch.length;)
      at += (await file.write(batch, at, batch.length - at, at)).bytesWritten;
    return file;
  } catch (cause) {
    await file?.close();
    const variable = process.platform === 'win32' ? 'TEMP' : 'TMPDIR';
    const message = `--exec cannot store a batch in ${tmpdir()}; set ${variable} to a writable directory with free space`;
    throw Object.assign(new Error(message, { cause }), { code: systemCodeOf(cause) });
  }
}
