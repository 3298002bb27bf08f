/** Three nodes of one system and their callers, each on a host of its own, and the faults of the network between them. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Subprocess } from '../../cli/serve/subprocess.js';
import type { Host } from '../links/network.js';
import { burstKiB, device, Network } from '../links/network.js';
import { systems } from '../links/systems.js';
import { inDirectory } from '../run.js';
import type { ServerPlan } from '../servers.js';
import { eventually, ServerProcess } from '../servers.js';
import { CallerProcess } from './caller-process.js';
import type { CallerPlan, Leader } from './caller.js';
import { Volume } from './volume.js';

export interface SiteOptions extends Pick<
  CallerPlan,
  'system' | 'checkout' | 'clients' | 'electionTimeoutMs'
> {
  readonly directory: string;
  readonly signal: AbortSignal;
  /** Gives each node a file system that can be frozen. */
  readonly hasVolumes?: boolean;
}

export interface SiteNode {
  readonly plan: ServerPlan;
  readonly host: Host;
  /** A CallerProcess if the node is embedded in an application. */
  readonly process: Subprocess;
  readonly volume: Volume | undefined;
}

const port = 7600;
const peerPort = 7601;

export class Site {
  readonly nodes: SiteNode[] = [];
  readonly #clients: CallerProcess[] = [];
  readonly #network: Network;
  readonly #options: SiteOptions;

  static during<Result>(
    options: SiteOptions,
    work: (site: Site) => Promise<Result>,
  ): Promise<Result> {
    return Network.during((network) =>
      inDirectory(options.directory, 'pauses', async (directory) => {
        const site = new Site(network, { ...options, directory });
        try {
          await site.#start();
          return await work(site);
        } finally {
          await site.#stop();
        }
      }),
    );
  }

  private constructor(network: Network, options: SiteOptions) {
    this.#network = network;
    this.#options = options;
  }

  get members(): CallerProcess[] {
    return this.nodes.map(({ process }) => process).filter((each) => each instanceof CallerProcess);
  }

  /** Resolves when the client is connected. */
  async addClient(mbit?: number): Promise<CallerProcess> {
    const client = this.addProcess(mbit);
    await this.#eventually(() => client.run('open'));
    return client;
  }

  /** Each client lists another node first. `mbit` limits its link. */
  addProcess(mbit?: number): CallerProcess {
    const count = this.#clients.length;
    const servers = this.nodes.map(({ plan }) => plan);
    servers.push(...servers.splice(0, count % servers.length));
    const client = this.#spawn(this.#network.addHost(mbit), { name: `c${count + 1}`, servers });
    this.#clients.push(client);
    return client;
  }

  /** Waits until the cluster is complete, and has a leader. */
  leader(client: CallerProcess): Promise<Leader> {
    return this.#eventually(() => client.run('leader'));
  }

  /** Drops the node's replication traffic, and returns a function that restores it. Client ports stay reachable. */
  isolate({ host }: SiteNode): () => void {
    const drop = `tcp sport ${peerPort} drop; tcp dport ${peerPort} drop;`;
    const chains = ['input', 'output'].map(
      (hook) => `chain ${hook} { type filter hook ${hook} priority 0; ${drop} };`,
    );
    runOn(host, `nft table inet isolated { ${chains.join(' ')} }`);
    return () => runOn(host, 'nft delete table inet isolated');
  }

  /** Limits the replication traffic from each node to each of `targets`. */
  throttle(targets: readonly SiteNode[], mbit: number): void {
    for (const { host } of this.nodes) {
      const add = (kind: string, rest: string): void =>
        runOn(host, `tc ${kind} add dev ${device} ${rest}`);
      add('qdisc', 'root handle 1: htb');
      for (const [index, target] of targets.entries()) {
        const id = `1:${index + 1}`;
        add('class', `parent 1: classid ${id} htb rate 1gbit`);
        add('qdisc', `parent ${id} tbf rate ${mbit}mbit burst ${burstKiB}k latency 50ms`);
        for (const end of ['sport', 'dport'])
          add(
            'filter',
            `parent 1: protocol ip u32 match ip dst ${target.host.address} match ip ${end} ${peerPort} 0xffff flowid ${id}`,
          );
      }
    }
  }

  async #start(): Promise<void> {
    const { system, checkout, hasVolumes = false } = this.#options;
    const planned = ['n1', 'n2', 'n3'].map((id) => {
      const host = this.#network.addHost(undefined);
      const directory = join(this.#options.directory, id);
      mkdirSync(directory);
      return { host, plan: { id, directory, host: host.address, port, peerPort } };
    });
    const servers = planned.map(({ plan }) => plan);
    for (const { host, plan } of planned) {
      const volume = hasVolumes ? new Volume(join(plan.directory, 'data')) : undefined;
      const process =
        system === 'loglog'
          ? this.#spawn(host, { name: plan.id, servers, member: plan })
          : new ServerProcess(
              'ip',
              [...host.exec, ...systems[system].serve(plan, servers, checkout)],
              plan,
            );
      this.nodes.push({ plan, host, process, volume });
    }
    await Promise.all(this.members.map((member) => member.run('open')));
  }

  async #stop(): Promise<void> {
    for (const { volume } of this.nodes) volume?.thaw();
    const all = [...this.#clients, ...this.nodes.map(({ process }) => process)];
    await Promise.all(all.map((each) => each.kill()));
    for (const { volume } of this.nodes) volume?.remove();
  }

  #spawn(host: Host, own: Pick<CallerPlan, 'name' | 'servers' | 'member'>): CallerProcess {
    const { system, checkout, clients, electionTimeoutMs, directory, signal } = this.#options;
    const plan = { system, checkout, clients, electionTimeoutMs, ...own };
    return new CallerProcess(host, plan, directory, signal);
  }

  #eventually<Result>(attempt: () => Promise<Result>): Promise<Result> {
    const servers = this.nodes
      .map(({ process }) => process)
      .filter((each) => each instanceof ServerProcess);
    return eventually(servers, attempt);
  }
}

function runOn(host: Host, line: string): void {
  execFileSync('ip', [...host.exec, ...line.split(' ')], { stdio: 'pipe' });
}
