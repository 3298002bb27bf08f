/**
 * Follows docs/guide/tutorial.md, log.md and the failover in three-hosts.md with the packed package, each in one shell and one browser tab. A `js` or `html` block is
 * a file, a `console` block has commands with their output, and a `text` block is the list that the browser shows.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import type { Test } from 'tap';
import t from 'tap';
import { launchBrowser, withoutBrowser } from '../support/browser.js';
import { installPacked } from '../support/installed-package.js';
import { freeBasePort } from '../support/ports.js';
import { atQuickSize } from '../support/sizes.js';
import { until } from '../support/host-process.js';
import { readText } from '../project/repository.js';

/** Bash reports a background job that a signal has ended. */
const jobMessage = /^\w+: line \d+: +\d+ (Killed|Terminated)\b.*\n/gm;

class Terminal {
  #printed = '';
  #count = 0;
  readonly #shell;

  constructor(cwd: string) {
    const inherited = Object.entries(process.env).filter(
      ([name]) => !/^(LOGLOG_|NODE_OPTIONS$|PORT$)|_proxy$/i.test(name),
    );
    // On a loaded machine, a shorter timeout would cause elections that the page does not show.
    const env = { ...Object.fromEntries(inherited), LOGLOG_ELECTION_TIMEOUT: '3s' };
    this.#shell = spawn('bash', ['--norc'], { cwd, env, detached: true });
    this.#shell.stdout.on('data', (chunk: Buffer) => (this.#printed += chunk.toString()));
    // Without a terminal, curl would print a progress meter.
    this.#shell.stdin.write('exec 2>&1; curl() { command curl --silent --show-error "$@"; }\n');
  }

  /** Resolves with the output once the command has ended and, with its background jobs, printed `lines` lines. */
  async enter(command: string, lines: number): Promise<string> {
    const marker = new RegExp(`ended ${++this.#count} with (\\d+)\n`);
    const output = (): string => this.#printed.replace(marker, '').replace(jobMessage, '');
    this.#shell.stdin.write(`${command}\necho "ended ${this.#count} with $?"\n`);
    const hasEnded = (): boolean => marker.test(this.#printed);
    await until(command, () => hasEnded() && output().split('\n').length > lines).catch(() => {});
    const [status, result] = [marker.exec(this.#printed)?.[1], output()];
    this.#printed = '';
    if (status !== '0') throw new Error(`${command} ended with status ${status}: ${result}`);
    return result;
  }

  /** Kills the shell and its background jobs. */
  async close(): Promise<void> {
    const { pid } = this.#shell;
    const closed = once(this.#shell, 'close');
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
    await closed;
  }
}

/** The page's ports are 770N, 771N and 300N, where N is the number of the node. */
async function withFreePorts(page: string): Promise<string> {
  const first = (await freeBasePort(3)) / 10;
  return page.replace(/\b(770|771|300)(?=[123]\b|\$1)/g, (prefix) =>
    String(first + ['770', '771', '300'].indexOf(prefix)),
  );
}

/** Nodes start in any order, either survivor can win an election, and offsets vary. */
function comparable(command: string, output: string): string {
  const isVarying = command.startsWith('loglog ');
  if (!isVarying && !command.startsWith('start ')) return output;
  const text = isVarying ? output.replace(/\d+(\.\d+)?/g, '0').replace(/ +/g, ' ') : output;
  return text.split('\n').toSorted().join('\n');
}

async function enterAll(t: Test, terminal: Terminal, block: string): Promise<void> {
  for (const [, command = '', shown = ''] of block.matchAll(
    /^\$ (.*(?:\n  .*)*)\n((?:[^$].*\n)*)/gm,
  )) {
    const [expected, lines] = [comparable(command, shown), shown.split('\n').length - 1];
    // The page says that n1 leads.
    if (command === 'kill -9 $(cat n1.pid)')
      await terminal.enter('loglog transfer n1 --timeout 1m', 1);
    let printed = '';
    const matches = async (): Promise<boolean> => {
      printed = await terminal.enter(command, lines);
      return comparable(command, printed) === expected;
    };
    await (command === 'loglog members' ? until(command, matches).catch(() => {}) : matches());
    if (command.startsWith('loglog ')) t.comment(printed);
    if (!t.equal(comparable(command, printed), expected, command.replace(/\n[^]*/, '')))
      throw new Error('the later steps depend on this one');
  }
}

async function checkTab(t: Test, tab: Page, prose: string, shown: string): Promise<void> {
  const url = /<(http:[^>]+)>/.exec(prose)?.[1];
  if (url !== undefined) await tab.goto(url);
  const list = async (): Promise<string> =>
    (await tab.locator('li').allTextContents()).map((item) => `• ${item}\n`).join('');
  await until('the list', async () => (await list()) === shown).catch(() => {});
  t.equal(await list(), shown, 'the browser');
}

/** Follows the page from the section `start` to its end. */
async function follow(t: Test, name: string, start: string, ...packages: string[]): Promise<void> {
  const { directory } = await installPacked(t, ...packages);
  const [, steps] = readText(`docs/guide/${name}`).split(`\n## ${start}\n`);
  if (steps === undefined) throw new Error(`${name} has no section '${start}'`);
  const page = await withFreePorts(steps);
  const hasTab = !withoutBrowser && page.includes('```text');
  const tab = hasTab ? await (await launchBrowser(t)).newPage() : undefined;
  const terminal = new Terminal(directory);
  try {
    for (const [, prose = '', language, block = ''] of page.matchAll(
      /([^]*?)^```(\w*)\n([^]*?)^```$/gm,
    )) {
      const file = /^(?:\/\/|<!--) (\w+\.\w+)/.exec(block)?.[1];
      if (file !== undefined) await writeFile(join(directory, file), block);
      else if (language === 'console') await enterAll(t, terminal, block);
      else if (language === 'js' || language === 'sql')
        t.equal(name, 'log.md', 'only a guide has other programs');
      else if (language !== 'text') t.match(block, 'npm install', 'installPacked has done this');
      else if (tab === undefined) t.pass('the browser', { skip: withoutBrowser });
      else await checkTab(t, tab, prose, block);
    }
  } finally {
    await terminal.close();
  }
}

t.test('every step of the tutorial has the result shown', (t) =>
  follow(t, 'tutorial.md', 'Create a project', 'bullmq@6'),
);
t.test('so has every step of the guide to the log', (t) => follow(t, 'log.md', 'Append events'));
t.test('so has every step of the failover on one machine', { skip: atQuickSize }, (t) =>
  follow(t, 'three-hosts.md', 'Try a failover on one machine'),
);
