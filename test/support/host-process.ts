/** Applications that embed the packed package, as processes on loopback ports. */
import type { ChildProcess } from 'node:child_process';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { clientPorts } from '../../cli/serve/local-cluster.js';
import { readText } from '../project/repository.js';
import { freeBasePort } from './ports.js';

const deadlineMs = 90_000;

/** No telemetry or update checks, and none of the variables of the test run. */
export const baseVariables = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(LOGLOG_|NODE_OPTIONS)/.test(name)),
  ),
  NEXT_TELEMETRY_DISABLED: '1',
  NO_UPDATE_NOTIFIER: '1',
  NO_COLOR: '1',
};

export async function freePorts(count: number): Promise<number[]> {
  return clientPorts(await freeBasePort(count), count);
}

/** Repeats `attempt` while it throws or returns a falsy value. */
export async function until<T>(
  what: string,
  attempt: () => T | Promise<T>,
  timeoutMs = deadlineMs,
  pauseMs = 100,
): Promise<NonNullable<T>> {
  const endMs = performance.now() + timeoutMs;
  for (let cause: unknown; ; await sleep(pauseMs)) {
    try {
      const result = await attempt();
      if (result) return result;
    } catch (error) {
      cause = error;
    }
    if (performance.now() > endMs) throw new Error(`timed out waiting for ${what}`, { cause });
  }
}

/** For an attempt that starts a process. With a shorter pause, waiting would occupy a core. */
export function untilCommandSucceeds<T>(
  what: string,
  attempt: () => Promise<T>,
): Promise<NonNullable<T>> {
  return until(what, attempt, deadlineMs, 1000);
}

/** Writes the blocks of one section of the guide that begin with a file name in a comment. Returns the names. */
export async function writeRecipe(
  heading: string,
  directory: string,
  guide = 'docs/guide/frameworks.md',
): Promise<string[]> {
  const section = readText(guide)
    .split(/^#+ /m)
    .find((text) => text.startsWith(`${heading}\n`));
  const blocks = [...(section ?? '').matchAll(/^```[jt]s\n(\/\/ (\S+\.\w+)\n[^]*?)^```$/gm)];
  if (blocks.length === 0) throw new Error(`the guide has no recipe for ${heading}`);
  for (const [, code = '', name = ''] of blocks) {
    await mkdir(dirname(join(directory, name)), { recursive: true });
    await writeFile(join(directory, name), code);
  }
  return blocks.map(([, , name = '']) => name);
}

/** Extends a recipe's rule, under which HTTP clients can only read `public/`, to all actions on those streams. */
export async function allowPublicWrites(file: string): Promise<void> {
  const source = await readFile(file, 'utf8');
  const readOnly = "action === 'read' && path.startsWith('public/')";
  if (!source.includes(readOnly)) throw new Error(`${file} does not have the read-only rule`);
  await writeFile(file, source.replace(readOnly, "path.startsWith('public/')"));
}

export class HostProcess {
  /** Standard output and standard error. */
  output = '';
  /** Resolves with the exit status or the signal. */
  readonly exited: Promise<number | string>;
  readonly #child: ChildProcess;

  /** The process and its descendants are killed at the end of the test. */
  constructor(
    t: Pick<Test, 'teardown'>,
    cwd: string,
    [command = '', ...args]: readonly string[],
    variables: Readonly<Record<string, string>> = {},
  ) {
    const env = { ...baseVariables, ...variables };
    this.#child = spawn(command, args, {
      cwd,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream?.on('data', (chunk: Buffer) => (this.output += chunk.toString()));
    this.exited = once(this.#child, 'close').then(([status, signal]) => status ?? signal);
    t.teardown(() => this.kill());
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Signals only the first process, as a container runtime does. */
  stop(): Promise<number | string> {
    this.#child.kill('SIGTERM');
    return this.exited;
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  async kill(): Promise<void> {
    const { pid, stdout } = this.#child;
    if (pid !== undefined && stdout?.closed === false) {
      try {
        process.kill(-pid, 'SIGKILL');
      } catch {
        // The group has just ended.
      }
    }
    await this.exited;
  }

  /** Resolves when the URL answers with any status. */
  async serving(url: string): Promise<void> {
    const hasEnded = (): boolean => this.#child.exitCode !== null;
    await until(url, async () => hasEnded() || (await fetch(url)).arrayBuffer());
    if (hasEnded()) throw new Error(`the host has exited: ${this.output}`);
  }
}

const text = { 'content-type': 'text/plain' };

/** Creates the text stream if necessary, appends to it, and resolves with the status. */
export async function appendText(url: string, body: string): Promise<number> {
  await (await fetch(url, { method: 'PUT', headers: text })).arrayBuffer();
  const response = await fetch(url, { method: 'POST', headers: text, body });
  await response.arrayBuffer();
  return response.status;
}

export async function readAll(url: string): Promise<string> {
  return (await fetch(url)).text();
}
