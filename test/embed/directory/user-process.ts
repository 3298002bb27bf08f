/** An application or script in a process of its own, which calls `open` of this or an earlier release. */
import type { ChildProcess } from 'node:child_process';
import { execFile, fork } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import type { Deferred } from '../../../common/call-scope.js';
import { deferred } from '../../../common/call-scope.js';
import type { OpenOptions } from '../../../index.js';
import { owned } from '../../support/processes.js';
import { loglogProgram } from '../../support/program.js';
import type { calls } from './user-main.js';

type Calls = typeof calls;

export interface Failure {
  readonly code: string;
  readonly message: string;
}

interface Message {
  readonly id?: number;
  readonly value?: unknown;
  readonly error?: Failure;
  readonly log?: string;
  readonly failure?: Failure;
  readonly lostFence?: number;
  readonly isLoaded?: true;
}

const main = fileURLToPath(new URL('user-main.js', import.meta.url));
const thisRelease = fileURLToPath(new URL('../../../..', import.meta.url));

/** A mutant is put into the modules of the main thread, where user-main.ts then runs the node. */
const hasMutant = 'LOGLOG_MUTANT' in process.env;
const execArgv = hasMutant
  ? ['--import', new URL('../../mutants/hooks.js', import.meta.url).href]
  : [];

/** Resolves with the output of the command line, and rejects if it fails. */
export function loglogCommand(...args: string[]): Promise<{ stdout: string; stderr: string }> {
  return promisify(execFile)(process.execPath, [...execArgv, loglogProgram, ...args]);
}

export class UserProcess {
  readonly child: ChildProcess;
  /** Warnings and errors, with their fields. */
  readonly log: string[] = [];
  /** The fences of the locks whose signal was aborted. */
  readonly lostFences = new Set<number>();
  readonly exited: Promise<unknown>;
  /** The value of `node.failed`. */
  failure: Failure | undefined;
  readonly #loaded = deferred<void>();
  readonly #pending: Deferred<unknown>[] = [];

  static async open(t: Pick<Test, 'teardown'>, options: OpenOptions, release?: string) {
    const user = new UserProcess(t, release);
    await user.call('open', options);
    return user;
  }

  /** `release` is the directory of a built checkout. */
  constructor(t: Pick<Test, 'teardown'>, release = thisRelease) {
    const entry = pathToFileURL(join(release, 'dist', 'index.js')).href;
    this.child = owned(t, fork(main, [entry], { serialization: 'advanced', execArgv }));
    this.child.on('message', (message: Message) => this.#received(message));
    this.exited = once(this.child, 'close').then(() => {
      const error = Object.assign(new Error('the process has ended'), { code: 'EXITED' });
      for (const call of [this.#loaded, ...this.#pending]) call.reject(error);
    });
  }

  get pid(): number | undefined {
    return this.child.pid;
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  async call<Name extends keyof Calls>(name: Name, ...args: Parameters<Calls[Name]>) {
    await this.#loaded.promise;
    const result = deferred<unknown>();
    const id = this.#pending.push(result) - 1;
    this.child.send({ id, name, args }, (error) => error && result.reject(error));
    return result.promise as ReturnType<Calls[Name]>;
  }

  async end(how: 'SIGTERM' | 'SIGKILL' | 'close' | 'exit'): Promise<void> {
    if (how === 'close') await this.call('close');
    if (how === 'close' || how === 'exit') this.call('exit').catch(() => undefined);
    else this.child.kill(how);
    await this.exited;
  }

  #received({ id, value, error, log, failure, lostFence, isLoaded }: Message): void {
    if (isLoaded) this.#loaded.resolve();
    if (log !== undefined) this.log.push(log);
    if (lostFence !== undefined) this.lostFences.add(lostFence);
    this.failure ??= failure;
    const call = this.#pending[id ?? -1];
    if (error === undefined) call?.resolve(value);
    else call?.reject(Object.assign(new Error(error.message), error));
  }
}

/** The name of every entry below the directory, with a hash of each file. */
export async function contentsOf(directory: string): Promise<Record<string, string>> {
  const contents: Record<string, string> = {};
  for (const name of (await readdir(directory, { recursive: true })).toSorted()) {
    const bytes = await readFile(join(directory, name)).catch(() => 'no file');
    contents[name] = createHash('sha256').update(bytes).digest('hex');
  }
  return contents;
}
