/** Hosts named app1.internal and so on, as network namespaces that have no route to anything else. */
import { execFileSync, spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Network } from '../../bench/links/network.js';

export interface NamedHost {
  readonly name: string;
  /** The words that precede a command in order to run it on this host. */
  readonly prefix: readonly string[];
  /** Drops all packets to and from a TCP port, on this host and on the others that it talks to. */
  block(port: number): void;
  unblock(): void;
}

/** The `skip` option of a test that needs the hosts. */
export function withoutNamedHosts(): string | false {
  if (spawnSync('unshare', ['--net', '--mount', 'true']).status !== 0) return 'needs root';
  const missing = ['ip', 'nft'].find((program) => spawnSync(program, ['-V']).error);
  return missing !== undefined && `${missing} is not installed`;
}

/** The hosts file is written into `directory`. */
export function withNamedHosts<Result>(
  directory: string,
  count: number,
  work: (hosts: NamedHost[]) => Promise<Result>,
): Promise<Result> {
  return Network.during((network) => {
    const file = join(directory, 'hosts');
    const lines = ['127.0.0.1 localhost\n'];
    const hosts = Array.from({ length: count }, (_, index): NamedHost => {
      const { address, exec } = network.addHost(undefined);
      const name = `app${index + 1}.internal`;
      const nft = (rules: string) => void execFileSync('ip', [...exec, 'nft', rules]);
      lines.push(`${address} ${name}\n`);
      return {
        name,
        // `ip netns exec` gives each command its own mount namespace.
        prefix: ['ip', ...exec, 'sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"', file],
        block(port) {
          const drop = `tcp sport ${port} drop; tcp dport ${port} drop;`;
          const chains = ['input', 'output'].map(
            (hook) => `chain ${hook} { type filter hook ${hook} priority 0; ${drop} };`,
          );
          nft(`table inet blocked { ${chains.join(' ')} }`);
        },
        unblock: () => nft('delete table inet blocked'),
      };
    });
    writeFileSync(file, lines.join(''));
    return work(hosts);
  });
}
