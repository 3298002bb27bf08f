/** The code blocks of the manual, and a shell that runs them as written. */
import { mkdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Test } from 'tap';
import { loglogProgram } from '../../support/program.js';
import { HostProcess, untilCommandSucceeds } from '../../support/host-process.js';
import { filesBelow, readText } from '../../project/repository.js';

interface Block {
  /** `page.md: Heading` */
  readonly section: string;
  readonly language: string;
  readonly code: string;
}

const pages = [
  'README.md',
  ...['guide', 'operations', 'reference'].flatMap((part) => filesBelow(`docs/${part}`, '.md')),
];

const headingOrBlock =
  /^#+ (?<heading>[^\n]*)$|^(?<indent> *)```(?<language>\w*)\n(?<code>[^]*?)^ *```$/gm;

const blocks: readonly Block[] = pages.flatMap((page) => {
  let section = '';
  return [...readText(page).matchAll(headingOrBlock)].flatMap(({ groups = {} }) => {
    const { heading, indent, language = '', code = '' } = groups;
    if (heading === undefined) {
      const plain = code.replace(new RegExp(`^${indent}`, 'gm'), '');
      return [{ section, language, code: plain }];
    }
    section = `${basename(page)}: ${heading}`;
    return [];
  });
});

function isCode({ language }: Block): boolean {
  return ['sh', 'console', 'js', 'ts'].includes(language);
}

/** The commands and programs of a section. Throws unless there are `count`, so that a new block cannot go untested. */
export function codeIn(section: string, count: number): string[] {
  const found = blocks.filter((block) => block.section === section && isCode(block));
  if (found.length !== count)
    throw new Error(`${section} has ${found.length} blocks, not ${count}`);
  return found.map(({ code }) => code);
}

export class ManualShell {
  readonly #t: Test;
  readonly #directory: string;
  /** Replaces the addresses and paths of the examples. */
  readonly #localize: (script: string) => string;
  /** Precedes every script, as earlier `export` commands do in a terminal. */
  prelude = '';
  /** The words before the shell's command, which select the host of later scripts. */
  prefix: readonly string[] = [];

  static async create(
    t: Test,
    directory: string,
    localize = (script: string): string => script,
  ): Promise<ManualShell> {
    await mkdir(join(directory, 'bin'));
    const shell = new ManualShell(t, directory, localize);
    await shell.install(loglogProgram);
    return shell;
  }

  private constructor(t: Test, directory: string, localize: (script: string) => string) {
    this.#t = t;
    this.#directory = directory;
    this.#localize = localize;
  }

  /** Makes `program` the `loglog` command of later scripts, as installing its release does. */
  async install(program: string): Promise<void> {
    const script = `#!/bin/sh\nexec '${process.execPath}' '${program}' "$@"\n`;
    await writeFile(join(this.#directory, 'bin', 'loglog'), script, { mode: 0o755 });
  }

  /** The script ends at the first command that fails. */
  start(script: string): HostProcess {
    const text = this.#localize(`${this.prelude}\n${script}`);
    const PATH = `${join(this.#directory, 'bin')}:${process.env['PATH']}`;
    const command = [...this.prefix, 'bash', '--norc', '-eo', 'pipefail', '-c', text];
    return new HostProcess(this.#t, this.#directory, command, { PATH, no_proxy: '*' });
  }

  /** Returns the output and the warnings, and throws if the script fails. */
  async run(script = ''): Promise<string> {
    const shell = this.start(script);
    const status = await shell.exited;
    if (status !== 0) throw new Error(`${script}exited with status ${status}: ${shell.output}`);
    return shell.output;
  }

  /** Repeats a script until it succeeds with the expected output, as an operator who waits for a node does. */
  async retry(script = '', expected = /^/): Promise<string> {
    const { output } = await untilCommandSucceeds(script, async () => {
      const printed = await this.run(script);
      if (!expected.test(printed)) throw new Error(`it printed: ${printed}`);
      return { output: printed };
    });
    return output;
  }
}
