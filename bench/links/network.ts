/** Hosts as network namespaces on one bridge. Nothing is added to the namespace of this process. */
import { execFileSync, spawnSync } from 'node:child_process';

export interface Host {
  readonly address: string;
  /** Arguments of `ip` that run the command which follows them on this host. */
  readonly exec: readonly string[];
}

export const device = 'eth0';

/** The token bucket of a link, and the longest wait in its queue. */
export const burstKiB = 128;
const queueMs = 50;

let networkCount = 0;

export class Network {
  readonly #prefix = `loglog-bench-${process.pid}-${(networkCount += 1)}`;
  readonly #bridge = `${this.#prefix}-bridge`;
  readonly #namespaces: string[] = [];

  /** Removes the namespaces when `work` ends, or when this process exits before that. */
  static async during<T>(work: (network: Network) => Promise<T>): Promise<T> {
    const network = new Network();
    const remove = (): void => network.#remove();
    process.once('exit', remove);
    try {
      network.#addNamespace(network.#bridge);
      run('ip', `-n ${network.#bridge} link add br0 up type bridge`);
      return await work(network);
    } finally {
      process.off('exit', remove);
      remove();
    }
  }

  /** `mbit` limits the host's link in each direction. */
  addHost(mbit: number | undefined, family: 4 | 6 = 4): Host {
    const number = this.#namespaces.length;
    const namespace = `${this.#prefix}-${number}`;
    const address = family === 4 ? `10.77.0.${number}` : `fd77::${number}`;
    const port = `port${number}`;
    this.#addNamespace(namespace);
    const pair = `type veth peer name ${device} netns ${namespace}`;
    run('ip', `-n ${this.#bridge} link add ${port} up master br0 ${pair}`);
    const subnet = family === 4 ? '24' : '64 nodad';
    run('ip', `-n ${namespace} address add dev ${device} ${address}/${subnet}`);
    for (const name of [device, 'lo']) run('ip', `-n ${namespace} link set ${name} up`);
    if (mbit !== undefined) {
      const limit = `root tbf rate ${mbit}mbit burst ${burstKiB}k latency ${queueMs}ms`;
      run('tc', `-n ${namespace} qdisc add dev ${device} ${limit}`);
      run('tc', `-n ${this.#bridge} qdisc add dev ${port} ${limit}`);
    }
    return { address, exec: ['netns', 'exec', namespace] };
  }

  /** A host behind NAT, whose `ports` are published at the returned address. It can reach them there too. */
  addPublishedHost(ports: readonly number[]): Host {
    const { address, exec } = this.addHost(undefined);
    const [outer, inner] = [this.#namespaces.at(-1), `${this.#namespaces.at(-1)}-inner`];
    const [gateway, hidden] = ['172.17.0.1', '172.17.0.2'];
    this.#addNamespace(inner);
    run('ip', `-n ${outer} link add inner up type veth peer name ${device} netns ${inner}`);
    run('ip', `-n ${outer} address add ${gateway}/24 dev inner`);
    run('ip', `-n ${inner} address add ${hidden}/24 dev ${device}`);
    for (const name of [device, 'lo']) run('ip', `-n ${inner} link set ${name} up`);
    run('ip', `-n ${inner} route add default via ${gateway}`);
    const rules = `table ip nat {
      chain in { type nat hook prerouting priority -100; ip daddr ${address} tcp dport { ${ports.join()} } dnat to ${hidden}; }
      chain out { type nat hook postrouting priority 100; ip saddr ${hidden} masquerade; }
    }`;
    const script = 'echo 1 > /proc/sys/net/ipv4/ip_forward && nft "$0"';
    execFileSync('ip', [...exec, 'sh', '-c', script, rules]);
    return { address, exec: ['netns', 'exec', inner] };
  }

  #addNamespace(name: string): void {
    run('ip', `netns add ${name}`);
    this.#namespaces.push(name);
  }

  #remove(): void {
    for (const name of this.#namespaces.splice(0)) spawnSync('ip', ['netns', 'delete', name]);
  }
}

function run(program: string, line: string): void {
  try {
    execFileSync(program, line.split(' '), { stdio: 'pipe' });
  } catch (cause) {
    const message = 'cannot set up the network; run as root, with ip and tc of iproute2 on PATH';
    throw new Error(message, { cause });
  }
}
