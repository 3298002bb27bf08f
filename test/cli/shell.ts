/** Runs the real command as a shell would, alone or against a cluster. */
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { loglogProgram } from '../support/program.js';

type Input = string | Buffer;

export interface CommandResult {
  /** Null if a signal ended the command. */
  readonly status: number | null;
  readonly stdout: Buffer;
  readonly stderr: string;
}

/** Commands with LOGLOG_CLUSTER set to `cluster`, or without it. */
export class Shell {
  readonly #cluster: readonly string[] | undefined;

  constructor(cluster?: readonly string[]) {
    this.#cluster = cluster;
  }

  start(
    args: readonly string[],
    variables: NodeJS.ProcessEnv = {},
  ): ChildProcessWithoutNullStreams {
    const env = { ...process.env, ...variables };
    delete env['LOGLOG_CLUSTER'];
    if (this.#cluster !== undefined) env['LOGLOG_CLUSTER'] = this.#cluster.join(',');
    return spawn(process.execPath, [loglogProgram, ...args], { env, stdio: 'pipe' });
  }

  async run(args: readonly string[], input: Input = ''): Promise<CommandResult> {
    const child = this.start(args);
    // A command may end before it has read its input.
    child.stdin.on('error', () => {});
    child.stdin.end(input);
    return resultOf(child);
  }

  /** Throws if the command fails. */
  async output(args: readonly string[], input: Input = ''): Promise<Buffer> {
    const { status, stdout, stderr } = await this.run(args, input);
    if (status === 0) return stdout;
    throw new Error(`${args.join(' ')} exited with ${status}: ${stderr}`);
  }

  async lines(...args: readonly string[]): Promise<string[]> {
    return linesOf(await this.output(args));
  }

  /** The object that `--json` prints. */
  async json(...args: readonly string[]) {
    return JSON.parse((await this.output([...args, '--json'])).toString());
  }

  /** Returns the offsets of the entries. */
  async append(args: readonly string[], input: Input): Promise<number[]> {
    return linesOf(await this.output(['append', ...args], input)).map(Number);
  }

  async end(): Promise<number> {
    return Number((await this.lines('end'))[0]);
  }

  async bytesFrom(offset: number | undefined): Promise<Buffer> {
    return this.output(['cat', '--from', String(offset)]);
  }
}

export async function resultOf(child: ChildProcessWithoutNullStreams): Promise<CommandResult> {
  const stdout: Buffer[] = [];
  const stderr: Buffer[] = [];
  child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
  child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk));
  const status = await new Promise<number | null>((resolve) => child.once('close', resolve));
  return { status, stdout: Buffer.concat(stdout), stderr: Buffer.concat(stderr).toString() };
}

export function linesOf(stdout: Buffer): string[] {
  return stdout.toString().split('\n').slice(0, -1);
}

/** What a running command prints, to wait for. */
export class Printed {
  readonly lines: string[] = [];
  #onLine = () => {};
  /** What else it has said, once it has ended; undefined before. */
  #errors: string | undefined;

  constructor(child: ChildProcessWithoutNullStreams) {
    const lines = createInterface({ input: child.stdout });
    lines.on('line', (line) => {
      this.lines.push(line);
      this.#onLine();
    });
    lines.once('close', () => {
      // Nothing has read it before, unless a test wants it for itself.
      this.#errors = String(child.stderr.read() ?? '');
      this.#onLine();
    });
  }

  /** Resolves with the first match from line `from` on. One call at a time. Rejects if the command ends without. */
  async match(pattern: RegExp, from = 0): Promise<RegExpExecArray> {
    for (;;) {
      for (const line of this.lines.slice(from)) {
        const match = pattern.exec(line);
        if (match !== null) return match;
      }
      if (this.#errors !== undefined) {
        throw new Error(`ended without ${pattern}: ${this.#errors}`);
      }
      await new Promise<void>((resolve) => (this.#onLine = resolve));
    }
  }
}
