/** Servers of peers as child processes of this one, which ends them unless it is killed itself. */
import { execFile } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { clientPorts, freeBasePort, localHost } from '../cli/serve/local-cluster.js';
import { Subprocess } from '../cli/serve/subprocess.js';
import { lastLinesOf } from '../test/support/processes.js';

const nodeCount = 3;
const readyTimeoutMs = 30_000;
const pollMs = 50;

export interface ServerPlan {
  readonly id: string;
  /** Exists, and is empty. */
  readonly directory: string;
  readonly host: string;
  readonly port: number;
  readonly peerPort: number;
}

/** Three servers on free ports of loopback, with directories of their own below `directory`. */
export async function planServers(directory: string): Promise<ServerPlan[]> {
  const ports = clientPorts(await freeBasePort(nodeCount), nodeCount);
  return ports.map((port, index) => {
    const id = `n${index + 1}`;
    const own = join(directory, id);
    mkdirSync(own);
    return { id, directory: own, host: localHost, port, peerPort: port + 1 };
  });
}

export function urlOf(port: number, host = localHost): string {
  return `http://${host}:${port}`;
}

export class ServerProcess extends Subprocess {
  readonly #logFile: string;

  constructor(
    command: string,
    args: readonly string[],
    { directory }: ServerPlan,
    variables?: NodeJS.ProcessEnv,
  ) {
    const file = join(directory, 'log.txt');
    // Inherited variables could tune a server, or make it export telemetry.
    super(command, args, {
      cwd: directory,
      env: { PATH: process.env['PATH'], ...variables },
      log: { file },
    });
    this.#logFile = file;
    const kill = () => this.signal('SIGKILL');
    process.once('exit', kill);
    this.child.once('exit', () => process.off('exit', kill));
  }

  /** Throws if the process has ended. */
  check(): void {
    const { spawnfile, signalCode, exitCode } = this.child;
    if (signalCode === null && exitCode === null) return;
    const how = `${spawnfile} ended with ${signalCode ?? `exit status ${exitCode}`}`;
    throw new Error([how, ...lastLinesOf(this.#logFile)].join('\n'));
  }
}

/** All of them, or none: what has started is killed when something fails before `ready`. */
export async function startServers<T>(
  servers: readonly ServerProcess[],
  ready: () => Promise<T>,
): Promise<T> {
  try {
    return await ready();
  } catch (error) {
    await killServers(servers);
    throw error;
  }
}

/** Their data is not needed any more, and etcd would not have stopped after five seconds. */
export async function killServers(servers: readonly ServerProcess[]): Promise<void> {
  await Promise.all(servers.map((server) => server.kill()));
}

/** Tries until it succeeds; the last failure says why it has not in time. */
export async function eventually<T>(
  servers: readonly ServerProcess[],
  attempt: () => Promise<T>,
): Promise<T> {
  const deadlineMs = performance.now() + readyTimeoutMs;
  for (;;) {
    for (const server of servers) server.check();
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadlineMs) throw error;
    }
    await sleep(pollMs);
  }
}

/** The first line that `command` prints, or undefined if it is not installed. */
export async function versionOf(
  command: string,
  args: readonly string[],
): Promise<string | undefined> {
  try {
    const { stdout, stderr } = await promisify(execFile)(command, [...args]);
    return (stdout === '' ? stderr : stdout).split('\n')[0]?.trim();
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
}
