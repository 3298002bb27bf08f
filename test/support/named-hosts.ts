/** Hosts named app1.internal and so on, as network namespaces that have no route to anything else. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { device, Network } from '../../bench/links/network.js';

export interface NamedHost {
  readonly name: string;
  /** The words that precede a command in order to run it on this host. */
  readonly prefix: readonly string[];
  /** Drops all packets to and from a TCP port, on this host and on the others that it talks to. */
  block(port: number): void;
  unblock(): void;
  /** Sets a firewall that drops incoming TCP connections to all other ports. */
  allowOnly(ports: readonly number[]): void;
  /** Makes the host's name resolve to this address on the host itself. */
  resolveOwnNameTo(address: string): void;
  /** Removes the host's name from the hosts files. */
  forgetName(): void;
  /** Disconnects the host, and returns a new one with the same name and another IP address. */
  replace(): NamedHost;
}

/** The `skip` option of a test that needs the hosts. */
export function withoutNamedHosts(): string | false {
  if (spawnSync('unshare', ['--net', '--mount', 'true']).status !== 0) return 'needs root';
  const missing = ['ip', 'nft'].find((program) => spawnSync(program, ['-V']).error);
  return missing !== undefined && `${missing} is not installed`;
}

/** The hosts files are written into `directory`. `mbit` limits each link. */
export function withNamedHosts<Result>(
  directory: string,
  count: number,
  work: (hosts: NamedHost[]) => Promise<Result>,
  mbit?: number,
): Promise<Result> {
  return Network.during((network) => {
    const names = new HostsFiles(directory);
    const add = (name: string): NamedHost => {
      const { address, exec } = network.addHost(mbit);
      const run = (...command: string[]) => void execFileSync('ip', [...exec, ...command]);
      names.set(name, address);
      const bind = 'mount --bind "$0" /etc/hosts && exec "$@"';
      return {
        name,
        // `ip netns exec` gives each command its own mount namespace.
        prefix: ['ip', ...exec, 'sh', '-c', bind, names.fileOf(name)],
        block(port) {
          const drop = `tcp sport ${port} drop; tcp dport ${port} drop;`;
          run('nft', `table inet blocked { ${chain('input', drop)} ${chain('output', drop)} }`);
        },
        unblock: () => run('nft', 'delete table inet blocked'),
        allowOnly(ports) {
          const drop = `iifname ${device} tcp flags & (syn | ack) == syn tcp dport != { ${ports.join()} } drop;`;
          run('nft', 'add table inet firewall; delete table inet firewall');
          run('nft', `table inet firewall { ${chain('input', drop)} }`);
        },
        resolveOwnNameTo: (own) => names.set(name, address, own),
        forgetName: () => names.unset(name),
        replace() {
          run('ip', 'link', 'set', device, 'down');
          return add(name);
        },
      };
    };
    return work(Array.from({ length: count }, (_, index) => add(`app${index + 1}.internal`)));
  });
}

function chain(hook: string, rules: string): string {
  return `chain ${hook} { type filter hook ${hook} priority 0; ${rules} };`;
}

/** The `/etc/hosts` of each host. */
export class HostsFiles {
  readonly #directory: string;
  readonly #entries = new Map<string, { readonly address: string; readonly own: string }>();

  constructor(directory: string) {
    this.#directory = directory;
  }

  fileOf(name: string): string {
    return join(this.#directory, `${name}.hosts`);
  }

  /** Makes the name unknown on all hosts, by turning its line into a comment. */
  unset(name: string): void {
    this.set(name, '#');
  }

  /** `own` is the address to which the name resolves on its own host. */
  set(name: string, address: string, own = address): void {
    this.#entries.set(name, { address, own });
    for (const host of this.#entries.keys()) {
      const lines = [...this.#entries].map(
        ([each, entry]) => `${(each === host ? entry.own : entry.address).padEnd(39)} ${each}\n`,
      );
      // The file is mounted and in use, so it is neither replaced nor truncated. The padding keeps it from shrinking.
      const flag = existsSync(this.fileOf(host)) ? 'r+' : 'w';
      writeFileSync(this.fileOf(host), `127.0.0.1 localhost\n${lines.join('')}`, { flag });
    }
  }
}
