/** The peak memory of `loglog serve --streams` under large bodies, beside the request of deploy/kubernetes.yaml. */
import { Command } from 'commander';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { Printed } from '../test/cli/shell.js';
import { transferLargeBodies } from '../test/streams/large-bodies.js';
import { serveArguments } from '../test/streams/served-node.js';
import { countRange, number } from '../test/support/command-line.js';
import { peakResidentBytes } from '../test/support/peak-memory.js';
import { loglogProgram } from '../test/support/program.js';
import { runProgram } from './command.js';
import { inDirectory } from './run.js';

const requestMib = 768;
const mibPerFurtherThread = 100;

const command = new Command('streams-memory')
  .description('measures the peak memory of a node while 24 clients store and 48 read 14 MiB each')
  .addOption(number('--threads <count>', 'HTTP threads', countRange, 1));

async function peakMib(cwd: string, threads: number): Promise<number> {
  const flags = ['--streams=127.0.0.1:0', `--streams-threads=${threads}`];
  const node = spawn(process.execPath, [loglogProgram, ...serveArguments, ...flags], { cwd });
  const exited = once(node, 'exit');
  try {
    const [url] = await new Printed(node).match(/http:\S+\/v1\/stream\//);
    await transferLargeBodies(node, url);
    return Math.round((await peakResidentBytes(node.pid)) / 2 ** 20);
  } finally {
    node.kill('SIGKILL');
    await exited;
  }
}

await runProgram(command, async ({ threads }: { readonly threads: number }) => {
  const peak = await inDirectory(tmpdir(), 'streams-memory', (own) => peakMib(own, threads));
  const budget = requestMib + mibPerFurtherThread * (threads - 1);
  console.log(`${peak} MiB at the peak; the budget is ${budget} MiB`);
  if (peak > budget) process.exitCode = 1;
});
