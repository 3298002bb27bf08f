/** One `loglog serve --streams` process. */
import type { Test } from 'tap';
import { canShareAPort } from '../../cli/serve/http-threads.js';
import { Printed } from '../cli/shell.js';
import { runExample } from '../manual/examples/run-example.js';
import { loglogProgram } from '../support/program.js';

/** Four where the platform allows it. */
export const severalThreads = canShareAPort(process.platform, process.versions.node) ? 4 : 2;

export const serveArguments = [
  'serve',
  '--id=n1',
  '--cluster-name=test',
  '--data=data',
  '--listen=127.0.0.1:0',
];

/** `url` ends with a slash. */
export async function serveNode(t: Test, threads: number, flags: string[] = [], cwd?: string) {
  const args = [...serveArguments, '--streams=127.0.0.1:0', `--streams-threads=${threads}`];
  const child = await runExample(t, loglogProgram, {
    args: [...args, ...flags],
    ...(cwd && { cwd }),
  });
  const printed = new Printed(child);
  const [url] = await printed.match(/https?:\S+\/v1\/stream\//);
  return { child, printed, url };
}
