/** Runs the programs of one case on one release, in a new project directory. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { temporaryDirectory } from '../../support/temporary.js';
import { HostProcess, until } from '../../support/host-process.js';
import type { Release, Version } from '../releases.js';
import { moduleUrl } from '../releases.js';

/** A program that has not exited this long after it should is reported as hanging. */
const exitMsMax = 30_000;

export interface BehaviorCase {
  readonly name: string;
  /** Returns the results and the exit status of each program. */
  readonly run: (stage: Stage) => Promise<string[]>;
  /** Without it, a program that fails on both releases in the same way would pass. */
  readonly expected: readonly string[];
  /** Lists a corrected result: the last release that differs from `expected`. */
  readonly wrongUntil?: Version;
  readonly skip?: string | false;
}

interface StartOptions {
  readonly variables?: Record<string, string>;
  readonly prefix?: readonly string[];
}

export class Program extends HostProcess {
  /** Waits until the program has printed the text. */
  async printed(text: string): Promise<this> {
    let hasExited = false;
    void this.exited.then(() => (hasExited = true));
    await until(text, () => hasExited || this.output.includes(text));
    if (this.output.includes(text)) return this;
    throw new Error(`a program exited before it printed '${text}': ${this.output}`);
  }

  /** What the program has passed to `result`, and how it ended. */
  async outcome(timeoutMs = exitMsMax): Promise<string> {
    const end = await Promise.race([
      this.exited.then((status) => `exit ${status}`),
      sleep(timeoutMs, 'never exits', { ref: false }),
    ]);
    return [...(this.output.match(/(?<=^result: ).*/gm) ?? []), end].join(', ');
  }
}

export class Stage {
  readonly directory: string;
  readonly #t: Pick<Test, 'teardown'>;
  readonly #release: Release;
  #count = 0;

  constructor(t: Pick<Test, 'teardown'>, release: Release, directory: string) {
    this.#t = t;
    this.#release = release;
    this.directory = directory;
  }

  /** `code` is a module with the names below in scope. `cued(name)` resolves after `cue(name)`. */
  start(code: string, options: StartOptions = {}): Program {
    const file = `program-${(this.#count += 1)}.mjs`;
    const prelude = `
      import { existsSync } from 'node:fs';
      import { setTimeout as sleep } from 'node:timers/promises';
      import { connect, open } from '${moduleUrl(this.#release, 'index.js')}';
      const result = (value) => console.log('result: ' + value);
      const failed = (error) => result(error.code ?? error.name);
      const cued = async (name) => { while (!existsSync(name)) await sleep(20); };`;
    writeFileSync(join(this.directory, file), `${prelude}\n${code}`);
    return this.#node([file], options);
  }

  command(line: string, options: StartOptions = {}): Program {
    return this.#node([this.#release.program, ...line.split(' ')], options);
  }

  cue(name: string): void {
    writeFileSync(join(this.directory, name), '');
  }

  #node(args: string[], { variables, prefix = [] }: StartOptions): Program {
    const command = [...prefix, process.execPath, ...args];
    return new Program(this.#t, this.directory, command, { no_proxy: '*', ...variables });
  }
}

/** Calls `work` outside of a test, and then its teardowns in reverse order. */
export async function withTeardown<Result>(
  work: (t: Pick<Test, 'teardown'>) => Promise<Result>,
): Promise<Result> {
  const teardowns: (() => unknown)[] = [];
  try {
    return await work({ teardown: (each) => void teardowns.unshift(each) });
  } finally {
    for (const each of teardowns) await each();
  }
}

export function outcomeOn(release: Release, { run }: BehaviorCase): Promise<string[]> {
  return withTeardown(async (t) => run(new Stage(t, release, await temporaryDirectory(t))));
}
