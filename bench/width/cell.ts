/** Measures one feature through one interface, on a new node in new processes. */
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { clientPorts, freeBasePort, localHost } from '../../cli/serve/local-cluster.js';
import { urlOf } from '../servers.js';
import type { Task } from './caller.js';
import type { Usage } from './usage.js';

export type Cell = Pick<Task, 'feature' | 'interface' | 'size' | 'checkout' | 'directory'>;

const caller = fileURLToPath(new URL('caller.js', import.meta.url));
const timeoutMs = 300_000;

interface NodeCommand extends Pick<Task, 'server'> {
  readonly args: readonly string[];
}

async function nodeCommandOf(cell: Cell): Promise<NodeCommand | undefined> {
  if (cell.interface === 'embedded') return undefined;
  if (cell.interface === 'attached')
    return { args: [caller, JSON.stringify({ ...cell, role: 'own' })] };
  const [port = 0, httpPort = 0] = clientPorts(await freeBasePort(2), 2);
  const address = `${localHost}:${port}`;
  const args = [
    ...[join(cell.checkout, 'dist/cli/main.js'), 'serve', '--data', join(cell.directory, 'data')],
    ...['--id', 'n1', '--cluster-name', 'loglog', '--listen', address, '--log-level', 'error'],
    ...['--peers', `n1=${localHost}:${port + 1}`, '--streams', `${localHost}:${httpPort}`],
  ];
  return { args, server: { address, url: urlOf(httpPort) } };
}

export async function measureCell(cell: Cell, signal: AbortSignal): Promise<Usage> {
  const hasSecret = cell.interface === 'remote' || cell.interface === 'cli';
  const env = { LOGLOG_SECRET: hasSecret ? randomBytes(32).toString('hex') : undefined };
  const command = await nodeCommandOf(cell);
  const node = command && spawn(process.execPath, command.args, { env, stdio: 'pipe' });
  node?.stderr.pipe(process.stderr);
  const exited = node && once(node, 'exit');
  // A client would wait for minutes for a node that has failed.
  const nodeEnd = new AbortController();
  node?.once('exit', () => nodeEnd.abort());
  const run = async (role: Task['role']): Promise<string> => {
    const task = { ...cell, role, nodeProcessId: node?.pid, server: command?.server };
    const options = {
      env,
      signal: AbortSignal.any([signal, nodeEnd.signal]),
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
    } as const;
    const args = [caller, JSON.stringify(task)];
    return (await promisify(execFile)(process.execPath, args, options)).stdout;
  };
  try {
    // A client waits for its server, but a process that finds no owner becomes one.
    if (node && cell.interface === 'attached')
      await Promise.race([once(node.stdout, 'data'), exited]);
    await run('prepare');
    return JSON.parse(await run('measure')) as Usage;
  } finally {
    node?.kill('SIGKILL');
    await exited;
  }
}
