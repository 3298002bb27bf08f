/** Three members, each a process. In time every one of them is replaced by another on an empty disk. */
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodePlan } from '../../cli/local-cluster.js';
import { freeBasePort, NodeProcess, planNodes, serveArguments } from '../../cli/local-cluster.js';
import type { Client } from '../../index.js';

const clusterName = 'soak';
const size = 3;

interface Member {
  readonly plan: NodePlan;
  /** The same for every start. */
  readonly args: readonly string[];
  readonly process: NodeProcess;
}

export class Fleet {
  readonly #directory: string;
  readonly #flags: readonly string[];
  /** The oldest first. */
  readonly #members = new Map<string, Member>();
  #started = 0;

  /** `flags` are further ones of `serve`. */
  constructor(directory: string, flags: readonly string[]) {
    this.#directory = directory;
    this.#flags = [...flags, '--log-level', 'info'];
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
    for (const plan of plans) this.#start(plan, serveArguments(clusterName, plan, plans));
    await Promise.all([...this.#members.values()].map(({ process }) => process.serving()));
  }

  /** A new node, which begins to copy the log. Returns its id. */
  async add(client: Client): Promise<string> {
    const plan = await this.#plan();
    const known = [...this.#members.values()].map((member) => member.plan.peerAddress).join(',');
    const own = ['--id', plan.id, '--cluster-name', clusterName, '--data', plan.directory];
    const ports = ['--listen', plan.address, '--peer-listen', plan.peerAddress, '--join', known];
    await this.#start(plan, ['serve', ...own, ...ports]).serving();
    await client.changeMembers({ type: 'add', id: plan.id, address: plan.peerAddress });
    return plan.id;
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
    await this.#start(plan, args).serving();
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
    const process = new NodeProcess(plan, [...args, ...this.#flags], log);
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
