/** A cluster on this machine, each node a `loglog serve` process. */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Client, ClusterStatus } from '../../index.js';
import { disposableVariable } from '../../common/disposable-data.js';
import { parseProviderVariable } from '../../common/parse/provider-variables.js';
import { connect } from '../../client/connect.js';
import { assert, LogLogError } from '../../proto/errors.js';
import type { LogLevel } from '../shared/command-options.js';
import { orDeadline } from '../shared/command-options.js';
import { shellText } from '../shared/suggested-command.js';
import type { LogTarget } from './subprocess.js';
import { Subprocess } from './subprocess.js';

export const mainFile = fileURLToPath(new URL('../main.js', import.meta.url));
export const localHost = '127.0.0.1';

/** For starting the processes, and again for electing the first leader. */
export const startTimeoutMs = 30_000;

/** The n-th node serves clients at the base port plus 10 n, and other nodes one port above. */
const portsPerNode = 10;

/** Below the range that operating systems use for outgoing connections, which could take a port. */
const freePortMin = 10_000;
const freePortMax = 32_000;
const freePortTries = 100;

const answerTimeoutMs = 1000;
const pollMs = 200;

export interface NodePlan {
  readonly id: string;
  readonly directory: string;
  /** For clients. */
  readonly address: string;
  readonly peerAddress: string;
}

/** Nodes n1, n2, … with their data in `directory`. */
export function planNodes(directory: string, basePort: number, count: number): NodePlan[] {
  return clientPorts(basePort, count).map((port, index) => {
    const id = `n${index + 1}`;
    return {
      id,
      directory: join(directory, id),
      address: `${localHost}:${port}`,
      peerAddress: `${localHost}:${port + 1}`,
    };
  });
}

export interface LocalClusterOptions {
  readonly directory: string;
  readonly basePort: number;
  readonly count: number;
  /** How many nodes bootstrap the cluster; by default all. The others join it as learners. */
  readonly founders?: number;
  /** The name of the cluster. */
  readonly name: string;
  readonly logLevel: LogLevel;
  /** More options of `serve`. */
  readonly flags?: readonly string[];
  /** For the first node only. */
  readonly firstFlags?: readonly string[];
}

export class LocalCluster {
  readonly nodes: readonly NodePlan[];
  /** The latest process of each node, by id. */
  readonly processes = new Map<string, NodeProcess>();
  readonly #options: LocalClusterOptions;

  constructor(options: LocalClusterOptions) {
    this.#options = options;
    this.nodes = planNodes(options.directory, options.basePort, options.count);
  }

  get addresses(): string[] {
    return this.nodes.map(({ address }) => address);
  }

  /** Resolves when every node serves. `program` is the entry point of the release to run. */
  async start(program = mainFile): Promise<void> {
    const started = this.nodes.map((node) => this.#launch(node, program));
    await Promise.all(started.map((node) => node.serving()));
    const { founders = this.nodes.length } = this.#options;
    if (founders < this.nodes.length) await this.#addLearners(founders);
  }

  /** Adding a member again changes nothing. */
  async #addLearners(founders: number): Promise<void> {
    const client = await connect(this.addresses, { timeoutMs: startTimeoutMs });
    try {
      for (const { id, peerAddress: address } of this.nodes.slice(founders)) {
        await client.changeMembers({ type: 'add', id, address });
      }
    } finally {
      await client.close();
    }
  }

  /** Starts a node whose process has ended. */
  async restart(id: string, program = mainFile): Promise<void> {
    const plan = this.nodes.find((node) => node.id === id);
    assert(plan !== undefined, 'only nodes of this cluster are restarted');
    await this.#launch(plan, program).serving();
  }

  async stop(): Promise<void> {
    await Promise.all([...this.processes.values()].map((node) => node.stop()));
  }

  kill(): void {
    for (const node of this.processes.values()) node.signal('SIGKILL');
  }

  /** The arguments of `loglog` that start a node. */
  argumentsOf(node: NodePlan): string[] {
    const { name, founders, flags = [], firstFlags = [] } = this.#options;
    const own = node.id === this.nodes[0]?.id ? firstFlags : [];
    return [...serveArguments(name, node, this.nodes, founders), ...flags, ...own];
  }

  #launch(plan: NodePlan, program: string): NodeProcess {
    const { logLevel } = this.#options;
    const args = [...this.argumentsOf(plan), '--log-level', logLevel];
    const node = new NodeProcess(plan, args, 'inherit', program);
    this.processes.set(plan.id, node);
    return node;
  }
}

/** The arguments of `serve`, which are identical for a node's first start and every later one. */
export function serveArguments(
  clusterName: string,
  node: NodePlan,
  nodes: readonly NodePlan[],
  founderCount = nodes.length,
): string[] {
  const founders = nodes.slice(0, founderCount);
  const membership = nodes.slice(founderCount).some(({ id }) => id === node.id)
    ? [
        '--join',
        founders.map(({ peerAddress }) => peerAddress).join(),
        '--peer-listen',
        node.peerAddress,
      ]
    : ['--peers', founders.map(({ id, peerAddress }) => `${id}=${peerAddress}`).join()];
  return [
    'serve',
    '--id',
    node.id,
    '--cluster-name',
    clusterName,
    '--data',
    node.directory,
    '--listen',
    node.address,
    ...(nodes.length === 1 ? [] : membership),
  ];
}

export class NodeProcess extends Subprocess {
  readonly plan: NodePlan;
  readonly #serving: Promise<unknown>;

  constructor(
    plan: NodePlan,
    args: readonly string[],
    log: LogTarget = 'inherit',
    program = mainFile,
  ) {
    // If this process is killed, the IPC channel closes and the node stops.
    super(process.execPath, [program, ...args], {
      env: { ...withoutSettings(process.env), [disposableVariable]: 'true' },
      log,
      ipc: true,
    });
    this.plan = plan;
    this.#serving = new Promise((resolve) => this.child.once('message', resolve));
  }

  /** Resolves once the node serves clients. Throws if it ends instead; its log says why. */
  async serving(): Promise<void> {
    const how = await Promise.race([this.#serving.then(() => undefined), this.ended]);
    if (how !== undefined) {
      throw new LogLogError('UNAVAILABLE', `node ${this.plan.id} did not start: ${how}`);
    }
  }
}

/** Removes the LOGLOG_* settings, so that these nodes are configured by their arguments alone. */
function withoutSettings(variables: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const kept = Object.entries(variables).filter(
    ([name]) => !name.startsWith('LOGLOG_') || parseProviderVariable(name) !== undefined,
  );
  return Object.fromEntries(kept);
}

/** Polls until the status satisfies `isWanted`. `what` begins the message of the DEADLINE. */
export async function untilStatus(
  client: Client,
  isWanted: (status: ClusterStatus) => boolean,
  { timeoutMs, what, signal }: { timeoutMs: number; what: string; signal?: AbortSignal },
): Promise<ClusterStatus> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    signal?.throwIfAborted();
    const status = await client.status({ timeoutMs: answerTimeoutMs });
    if (isWanted(status)) return status;
    if (performance.now() > deadline) {
      throw new LogLogError('DEADLINE', `${what} timed out after ${timeoutMs} ms`);
    }
    await sleep(pollMs);
  }
}

/** Waits for a leader that has a majority. One that has lost it says for a while that it still leads. */
export async function untilLeader(client: Client, timeoutMs: number): Promise<ClusterStatus> {
  await client.end({ timeoutMs });
  return untilStatus(client, hasLeader, { timeoutMs, what: 'electing a leader' });
}

/** The leader must answer too: nodes keep naming a leader for a while after it has died. */
export function hasLeader({ leader, nodes }: ClusterStatus): boolean {
  return nodes.some(({ id, reachable }) => id === leader && reachable);
}

/**
 * Runs `work` with a cluster that is removed afterwards. SIGINT and SIGTERM abort the signal and
 * throw CANCELLED.
 */
export async function withTemporaryCluster<T>(
  { count, name }: { readonly count: number; readonly name: string },
  work: (cluster: LocalCluster, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const basePort = await freeBasePort(count);
  const directory = await mkdtemp(join(tmpdir(), `loglog-${name}-`));
  const cluster = new LocalCluster({ directory, basePort, count, name, logLevel: 'error' });
  const interruption = new AbortController();
  const onSignal = () => interruption.abort();
  process.on('SIGINT', onSignal);
  process.on('SIGTERM', onSignal);
  const run = async () => {
    await orDeadline(startTimeoutMs, 'starting the nodes', cluster.start());
    return work(cluster, interruption.signal);
  };
  try {
    return await Promise.race([cancelled(interruption.signal), run()]);
  } finally {
    interruption.abort();
    // The data goes too, so a clean stop would only take time.
    cluster.kill();
    await cluster.stop();
    await rm(directory, { recursive: true, force: true });
    process.off('SIGINT', onSignal);
    process.off('SIGTERM', onSignal);
  }
}

async function cancelled(signal: AbortSignal): Promise<never> {
  if (!signal.aborted) await once(signal, 'abort');
  throw new LogLogError('CANCELLED', 'interrupted');
}

/** A command to paste into a shell. It names this program as the user did. */
export function commandLine(args: readonly string[]): string {
  const isInstalled = basename(process.argv[1] ?? '') === 'loglog';
  // In PowerShell, a command cannot begin with a quoted path.
  if (process.platform === 'win32') return shellText(['node', mainFile, ...args]);
  return shellText([...(isInstalled ? ['loglog'] : [process.execPath, mainFile]), ...args]);
}

export function clientPorts(base: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => base + index * portsPerNode);
}

/** A base port at which a cluster of `count` nodes finds its ports free. */
export async function freeBasePort(count: number): Promise<number> {
  for (let attempt = 0; attempt < freePortTries; attempt++) {
    const base = freePortMin + Math.floor(Math.random() * (freePortMax - freePortMin));
    if ((await firstPortInUse(base, count)) === undefined) return base;
  }
  throw new LogLogError('ADDRESS_IN_USE', `no free ports found on ${localHost}`);
}

export async function firstPortInUse(base: number, count: number): Promise<number | undefined> {
  for (const clientPort of clientPorts(base, count)) {
    for (const port of [clientPort, clientPort + 1]) {
      if (!(await isFree(port))) return port;
    }
  }
  return undefined;
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, localHost, () => server.close(() => resolve(true)));
  });
}
