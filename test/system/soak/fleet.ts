/** Three members, each a process. In time every one of them is replaced by another on an empty disk. */
import { readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodePlan } from '../../../cli/serve/local-cluster.js';
import { NodeProcess, planNodes, serveArguments } from '../../../cli/serve/local-cluster.js';
import type { Client } from '../../../index.js';
import { freeBasePort } from '../../support/ports.js';
import { lastLinesOf } from '../../support/processes.js';
import { loglogProgram } from '../../support/program.js';

const size = 3;

export interface Usage {
  readonly residentBytes: number;
  readonly descriptors: number;
  readonly diskBytes: number;
}

interface Member {
  readonly plan: NodePlan;
  /** The arguments that every start of the node has. */
  readonly args: readonly string[];
  readonly process: NodeProcess;
}

export class Fleet {
  readonly clusterName: string;
  /** Further flags of `serve`. */
  readonly #flags: readonly string[];
  readonly #directory: string;
  /** The oldest first. */
  readonly #members = new Map<string, Member>();
  #started = 0;

  constructor(directory: string, flags: readonly string[], clusterName = 'soak') {
    this.clusterName = clusterName;
    this.#flags = flags;
    this.#directory = directory;
  }

  get ids(): readonly string[] {
    return [...this.#members.keys()];
  }

  get addresses(): readonly string[] {
    return [...this.#members.values()].map(({ plan }) => plan.address);
  }

  async found(): Promise<void> {
    const plans: NodePlan[] = [];
    while (plans.length < size) plans.push(await this.#plan());
    for (const plan of plans) this.#start(plan, serveArguments(this.clusterName, plan, plans));
    await Promise.all([...this.#members.values()].map(({ process }) => process.serving()));
  }

  /** Starts a cluster of one node, on the data that `restore` writes. */
  async foundAlone(restore: (plan: NodePlan) => Promise<void>): Promise<void> {
    const plan = await this.#plan();
    await restore(plan);
    const peers = ['--peers', `${plan.id}=${plan.peerAddress}`];
    await this.#start(plan, [
      ...serveArguments(this.clusterName, plan, [plan]),
      ...peers,
    ]).serving();
  }

  /** A new node, which begins to copy the log. Returns its id. */
  async add(client: Client): Promise<string> {
    const change = await this.startJoining();
    await client.changeMembers(change);
    return change.id;
  }

  /** Starts a new node, and returns the change that makes it a learner. */
  async startJoining(): Promise<{ type: 'add'; id: string; address: string }> {
    const plan = await this.#plan();
    const known = [...this.#members.values()].map((member) => member.plan.peerAddress).join(',');
    const own = ['--id', plan.id, '--cluster-name', this.clusterName, '--data', plan.directory];
    const ports = ['--listen', plan.address, '--peer-listen', plan.peerAddress, '--join', known];
    await this.#start(plan, ['serve', ...own, ...ports]).serving();
    return { type: 'add', id: plan.id, address: plan.peerAddress };
  }

  /** A node that has the log takes the vote of the oldest, whose data is then deleted. */
  async replaceOldest(client: Client, by: string): Promise<string> {
    const [oldest] = this.#members.values();
    if (oldest === undefined) throw new Error('the cluster has been founded');
    const change = { type: 'replace', id: oldest.plan.id, by } as const;
    await client.changeMembers(change, { timeoutMs: 120_000 });
    await oldest.process.stop();
    this.#members.delete(oldest.plan.id);
    await rm(oldest.plan.directory, { recursive: true });
    return `${oldest.plan.id} was replaced by ${by}`;
  }

  async kill(id: string): Promise<void> {
    await this.#member(id).process.kill();
  }

  async restart(id: string): Promise<void> {
    const { plan, args } = this.#member(id);
    await this.#start(plan, args)
      .serving()
      .catch((error: unknown) => {
        throw new Error([String(error), ...lastLinesOf(`${plan.directory}.log`)].join('\n'));
      });
  }

  /** The resource usage of a running node, as Linux reports it. */
  async usage(id: string): Promise<Usage> {
    const { plan, process } = this.#member(id);
    const status = await readFile(`/proc/${process.processId}/status`, 'utf8');
    return {
      residentBytes: Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1]) * 1024,
      descriptors: (await readdir(`/proc/${process.processId}/fd`)).length,
      diskBytes: await bytesBelow(plan.directory),
    };
  }

  signal(id: string, signal: NodeJS.Signals): void {
    this.#member(id).process.signal(signal);
  }

  /** What the data of the largest takes on its disk. */
  async diskBytes(): Promise<number> {
    const members = [...this.#members.values()];
    return Math.max(...(await Promise.all(members.map(({ plan }) => bytesBelow(plan.directory)))));
  }

  async close(): Promise<void> {
    await Promise.all([...this.#members.values()].map(({ process }) => process.kill()));
  }

  #member(id: string): Member {
    const member = this.#members.get(id);
    if (member === undefined) throw new Error(`${id} is no member`);
    return member;
  }

  async #plan(): Promise<NodePlan> {
    this.#started += 1;
    const id = `n${this.#started}`;
    const [plan] = planNodes(this.#directory, await freeBasePort(1), 1);
    if (plan === undefined) throw new Error('one node was planned');
    return { ...plan, id, directory: join(this.#directory, id) };
  }

  /** The node logs to `<id>.log`. */
  #start(plan: NodePlan, args: readonly string[]): NodeProcess {
    const log = { file: `${plan.directory}.log` };
    const process = new NodeProcess(
      plan,
      [...args, ...this.#flags, '--log-level', 'info'],
      log,
      loglogProgram,
    );
    this.#members.set(plan.id, { plan, args, process });
    return process;
  }
}

/** Files may vanish meanwhile. */
async function bytesBelow(directory: string): Promise<number> {
  const names = await readdir(directory, { recursive: true }).catch(() => []);
  const sizes = names.map(async (name) => {
    const file = await stat(join(directory, name)).catch(() => undefined);
    return file === undefined || file.isDirectory() ? 0 : file.blocks * 512;
  });
  return (await Promise.all(sizes)).reduce((sum, bytes) => sum + bytes, 0);
}
