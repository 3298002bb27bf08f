/** Real nodes on real sockets and disks, in this process. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { planNodes } from '../../cli/serve/local-cluster.js';
import type { Client, NodeOptions } from '../../index.js';
import { connect, Node } from '../../index.js';
import { freeBasePort } from './ports.js';
import { usualElectionTimeoutMs } from './stable-leader.js';
import { temporaryDirectory } from './temporary.js';

/** Waits until `condition` holds; fails with `what` if it never does. */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = 60_000,
): Promise<void> {
  const end = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > end) throw new Error(`still waiting: ${what}`);
    await sleep(20);
  }
}

/** For a costly condition, such as a command or a scrape. Without the pause, waiting would occupy a core that the nodes need. */
export function untilCommand(
  what: string,
  condition: () => Promise<boolean>,
  timeoutMs?: number,
): Promise<void> {
  return until(what, async () => (await condition()) || sleep(500, false), timeoutMs);
}

export type ClusterOptions = Partial<
  Omit<NodeOptions, 'id' | 'clusterName' | 'directory' | 'listen' | 'peers'>
>;

/** Nodes n1, n2, …; each can be stopped and started again. */
export class EmbeddedCluster {
  readonly nodes = new Map<string, Node>();
  readonly #options = new Map<string, NodeOptions>();
  readonly #clients: Client[] = [];
  readonly #directory: string;

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** Serves until the end of the test. */
  static async start(
    t: Pick<Test, 'teardown'>,
    count: number,
    options: ClusterOptions = {},
  ): Promise<EmbeddedCluster> {
    const directory: string = await temporaryDirectory(t, () => cluster.#close());
    const cluster = new EmbeddedCluster(directory);
    const plans = planNodes(directory, await freeBasePort(count), count);
    const peers = Object.fromEntries(plans.map(({ id, peerAddress }) => [id, peerAddress]));
    for (const { id, directory, address } of plans) {
      const own = {
        id,
        clusterName: 'test',
        directory,
        listen: address,
        ...(count > 1 && { peers }),
      };
      cluster.#options.set(id, {
        electionTimeoutMs: usualElectionTimeoutMs,
        thread: false,
        ...options,
        ...own,
      });
    }
    await Promise.all(plans.map(({ id }) => cluster.startNode(id)));
    return cluster;
  }

  get addresses(): string[] {
    return [...this.#options.values()].map(({ listen }) => listen ?? '');
  }

  optionsOf(id: string): NodeOptions {
    const options = this.#options.get(id);
    if (options === undefined) throw new Error(`no node ${id}`);
    return options;
  }

  node(id: string): Node {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`${id} is not running`);
    return node;
  }

  async startNode(id: string, more: Partial<NodeOptions> = {}): Promise<Node> {
    const node = await Node.start({ ...this.optionsOf(id), ...more });
    this.nodes.set(id, node);
    return node;
  }

  /** A node that is not a member yet; returns where it listens for the others. */
  async joinNode(id: string): Promise<string> {
    const [plan] = planNodes(this.#directory, await freeBasePort(1), 1);
    if (plan === undefined) throw new Error('one node was planned');
    const { peers: _, ...common } = this.optionsOf('n1');
    this.#options.set(id, {
      ...common,
      id,
      directory: join(this.#directory, id),
      listen: plan.address,
      peerListen: plan.peerAddress,
      join: [...this.nodes.values()].map(({ peerAddress = '' }) => peerAddress),
    });
    await this.startNode(id);
    return plan.peerAddress;
  }

  async stopNode(id: string): Promise<void> {
    await this.node(id).stop();
    this.nodes.delete(id);
  }

  async client(addresses = this.addresses): Promise<Client> {
    const client = await connect(addresses);
    this.#clients.push(client);
    return client;
  }

  async leader(): Promise<Node> {
    let found: Node | undefined;
    await until('a leader', async () => {
      for (const node of this.nodes.values()) {
        if ((await node.status()).role === 'leader') found = node;
      }
      return found !== undefined;
    });
    return found as Node;
  }

  async followers(): Promise<Node[]> {
    const leader = await this.leader();
    return [...this.nodes.values()].filter((node) => node !== leader);
  }

  /** Waits until every running node has committed what the first to be asked has. */
  async settled(): Promise<void> {
    await until('equal commit offsets', async () => {
      const statuses = await Promise.all([...this.nodes.values()].map((node) => node.status()));
      const states = statuses.map(({ commitOffset, chain }) => `${commitOffset} ${chain}`);
      return new Set(states).size === 1;
    });
  }

  async #close(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close({ timeoutMs: 1000 })));
    await Promise.all([...this.nodes.values()].map((node) => node.stop()));
  }
}

/** Every byte that a node has committed, as pages of the limit given. */
export async function everything(client: Client, node: string, limit: number): Promise<Buffer> {
  const parts: Buffer[] = [];
  const { end } = await client.end();
  for (let offset = 0; offset < end;) {
    const page = await client.readPage({ offset, limit, waitMs: 5000, node });
    parts.push(page.batches);
    offset = page.next;
  }
  return Buffer.concat(parts);
}
