/** A cluster as an operator sees it: `loglog serve` processes, their logs and ports, and a shell. */
import { spawn } from 'node:child_process';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { NodePlan } from '../../../cli/serve/local-cluster.js';
import { planNodes } from '../../../cli/serve/local-cluster.js';
import type { CommandResult } from '../../cli/shell.js';
import { resultOf } from '../../cli/shell.js';
import { until, untilCommand } from '../../support/embedded-cluster.js';
import { freeBasePort } from '../../support/ports.js';
import { loglogProgram } from '../../support/program.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { WatchedProcess } from '../../system/nemesis/watched-process.js';
import { get, valuesOf } from '../../server/observe/metrics.js';
import type { HostFaults } from './host-faults.js';

const nodesMax = 5;
const hostFaults = new URL('host-faults.js', import.meta.url).href;

export interface DeployedNode extends NodePlan {
  readonly httpAddress: string;
  readonly streamsAddress: string;
  /** Flags of the next start, without the dashes. An undefined value omits the flag. */
  readonly flags: Record<string, string | undefined>;
}

/** A node in `loglog status --json`. */
export interface NodeJson {
  readonly id: string;
  readonly pid: number;
  readonly votes: boolean;
  readonly admitted: boolean | null;
  readonly incarnation: number;
  readonly firstOffset: number;
  readonly commitOffset: number;
  readonly chain: string | null;
  readonly stalled: string | null;
}

export interface StatusJson {
  readonly clusterVersion: number;
  readonly leader: string;
  readonly nodes: readonly NodeJson[];
}

export class Deployment {
  /** The founding members. Nodes up to n5 are planned. */
  readonly ids: readonly string[];
  readonly directory: string;
  /** Exported in every shell. */
  readonly variables: Record<string, string>;
  readonly #nodes: readonly DeployedNode[];
  readonly #processes = new Map<string, WatchedProcess>();

  /** Nodes that do not run yet. Node n1 keeps its data in `n1/data`, and logs to `n1.log`. */
  static async plan(
    t: Test,
    count: number,
    flags: Record<string, string> = {},
  ): Promise<Deployment> {
    const basePort = await freeBasePort(2 * nodesMax);
    const directory: string = await temporaryDirectory(t, () => deployment.killAll());
    const deployment = new Deployment(directory, basePort, count, flags);
    return deployment;
  }

  static async start(
    t: Test,
    count: number,
    flags: Record<string, string> = {},
  ): Promise<Deployment> {
    const deployment = await Deployment.plan(t, count, flags);
    await deployment.start(...deployment.ids);
    return deployment;
  }

  private constructor(
    directory: string,
    basePort: number,
    count: number,
    common: Record<string, string>,
  ) {
    const plans = planNodes(directory, basePort, 2 * nodesMax);
    const founders = plans.slice(0, count);
    const peers = founders.map(({ id, peerAddress }) => `${id}=${peerAddress}`).join();
    this.directory = directory;
    this.ids = founders.map(({ id }) => id);
    this.variables = { LOGLOG_CLUSTER: founders.map(({ address }) => address).join() };
    this.#nodes = plans.slice(0, nodesMax).map((plan, index) => {
      const { address: http = '', peerAddress: streamsAddress = '' } =
        plans[nodesMax + index] ?? {};
      const data = join(plan.directory, 'data');
      const flags = {
        id: plan.id,
        'cluster-name': 'orders',
        data,
        listen: plan.address,
        peers,
        http,
        ...common,
      };
      return { ...plan, directory: data, httpAddress: http, streamsAddress, flags };
    });
  }

  node(id: string): DeployedNode {
    const node = this.#nodes.find((each) => each.id === id);
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }

  process(id: string): WatchedProcess {
    const found = this.#processes.get(id);
    if (found === undefined) throw new Error(`${id} was never started`);
    return found;
  }

  path(name: string): string {
    return join(this.directory, name);
  }

  serveArguments(id: string): string[] {
    const flags = Object.entries(this.node(id).flags);
    return [
      'serve',
      ...flags.flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, value])),
    ];
  }

  /** Starts a process without waiting for it. */
  launch(id: string): WatchedProcess {
    const { NODE_OPTIONS: before = '' } = process.env;
    process.env['NODE_OPTIONS'] = `${before} --import=${hostFaults}`;
    process.env['HOST_FAULTS'] = this.path(`${id}.faults`);
    const started = new WatchedProcess(
      this.node(id),
      this.serveArguments(id),
      this.path(`${id}.log`),
    );
    process.env['NODE_OPTIONS'] = before;
    this.#processes.set(id, started);
    return started;
  }

  async start(...ids: readonly string[]): Promise<void> {
    const starts = ids.map(async (id) => {
      const end = await this.launch(id).serving();
      if (end !== undefined) throw new Error(`${id} did not start: ${end.lastLines.join('\n')}`);
    });
    await Promise.all(starts);
  }

  /** Starts nodes with `--join` instead of `--peers`. */
  async join(through: string, ...ids: readonly string[]): Promise<void> {
    for (const { flags, peerAddress } of ids.map((id) => this.node(id))) {
      Object.assign(flags, {
        peers: undefined,
        'peer-listen': peerAddress,
        join: this.node(through).peerAddress,
      });
    }
    await this.start(...ids);
  }

  /** Starts nodes with `--join`, and adds them as learners. */
  async add(through: string, ...ids: readonly string[]): Promise<void> {
    await this.join(through, ...ids);
    for (const id of ids) await this.retry(`loglog members add ${id}=${this.node(id).peerAddress}`);
  }

  async stop(...ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.process(id).end('SIGTERM')));
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#processes.values()].map((each) => each.kill()));
  }

  /** Replaces the faults of the node's host, and waits until a running node is affected. */
  async inject(id: string, faults: HostFaults): Promise<void> {
    const [file, text] = [this.path(`${id}.faults`), JSON.stringify(faults)];
    const from = this.#processes.get(id)?.isRunning ? this.log(id).length : undefined;
    writeFileSync(`${file}.new`, text);
    renameSync(`${file}.new`, file);
    if (from !== undefined) await until(`faults of ${id}`, () => this.log(id).includes(text, from));
  }

  /** Runs a bash script in the directory of the deployment. It ends at the first command that fails. */
  attempt(script: string): Promise<CommandResult> {
    const env = { ...process.env, ...this.variables, NODE: process.execPath, MAIN: loglogProgram };
    const program = `set -eo pipefail; loglog() { "$NODE" "$MAIN" "$@"; }\n${script}`;
    const child = spawn('bash', ['--norc', '-c', program], { cwd: this.directory, env });
    child.stdin.end();
    return resultOf(child);
  }

  /** Returns the trimmed output, and throws if the script fails. */
  async run(script: string): Promise<string> {
    const { status, stdout, stderr } = await this.attempt(script);
    if (status !== 0) throw new Error(`${script}\nexited with status ${status}: ${stderr}`);
    return stdout.toString().trim();
  }

  /** For steps that an operator repeats until they succeed. */
  async retry(script: string): Promise<void> {
    const succeeds = async (): Promise<boolean> => (await this.attempt(script)).status === 0;
    // The last attempt reports the error of the command.
    await untilCommand(script, succeeds).catch(() => this.run(script));
  }

  /** Waits until all members answer, are admitted, have committed the same log, and satisfy `isWanted`. */
  async healthy(isWanted: (node: NodeJson) => boolean = () => true): Promise<StatusJson> {
    let json = '';
    await untilCommand('a healthy cluster', async () => {
      const { status, stdout } = await this.attempt('loglog status --json');
      json = stdout.toString();
      if (status !== 0) return false;
      const { nodes } = JSON.parse(json) as StatusJson;
      return nodes.every(
        (node) => node.admitted && node.chain === nodes[0]?.chain && isWanted(node),
      );
    }).catch((cause: unknown) => {
      throw new Error(`the cluster is not healthy: ${json}`, { cause });
    });
    return JSON.parse(json) as StatusJson;
  }

  /** A command that appends this many KiB, as lines. */
  static appendKibibytes(count: number, entryKibibytes = 256): string {
    return `head -c ${count * 768} /dev/zero | base64 -w ${entryKibibytes * 1024} | loglog append`;
  }

  log(id: string): string {
    return readFileSync(this.path(`${id}.log`), 'utf8');
  }

  logged(id: string, text: string): Promise<void> {
    return until(`${id} to log "${text}"`, () => this.log(id).includes(text));
  }

  /** The values of a metric, by label set. */
  async metric(id: string, name: string): Promise<Map<string, number>> {
    return valuesOf((await get(this.node(id).httpAddress, '/metrics')).text, name);
  }
}
