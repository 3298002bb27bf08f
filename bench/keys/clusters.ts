/** Starts three nodes of LogLog, etcd or NATS that sync every write, optionally with TLS and a delay on every link. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../../test/project/repository.js';
import type { CertificateFiles } from '../../test/support/certificates.js';
import { TestAuthority } from '../../test/support/certificates.js';
import type { Defer } from '../jobs/backends.js';
import type { MemoryLimits } from '../memory-limit.js';
import type { ServerPlan } from '../servers.js';
import { eventually, killServers, planServers, ServerProcess, versionOf } from '../servers.js';
import type { KeyValueStore, Target } from './cluster-clients.js';
import { clusterClients } from './cluster-clients.js';

interface Member extends ServerPlan {
  /** The addresses that clients and peers connect to. */
  readonly address: string;
  readonly peerAddress: string;
  readonly tls: CertificateFiles | undefined;
}

interface ClusterOptions {
  readonly directory: string;
  readonly defer: Defer;
  /** The directory in which the clients of etcd and NATS are installed. */
  readonly clients: string;
  /** Adds mutual TLS and 1 ms in each direction to every link. */
  readonly isRemote: boolean;
  readonly limits?: MemoryLimits;
}

const programs = { loglog: process.execPath, etcd: 'etcd', nats: 'nats-server' };

type SystemName = keyof typeof programs;

const argumentsOf: Record<SystemName, (own: Member, all: readonly Member[]) => string[]> = {
  loglog: ({ id, directory, host, port, peerPort, address, tls }, all) => [
    ...[join(repositoryRoot, 'dist/cli/main.js'), 'serve', '--log-level', 'error'],
    ...['--id', id, '--cluster-name', 'bench', '--data', join(directory, 'data')],
    ...['--listen', `${host}:${port}`, '--advertise', address, '--streams', `${host}:0`],
    ...['--peer-listen', `${host}:${peerPort}`],
    ...['--peers', all.map((each) => `${each.id}=${each.peerAddress}`).join()],
    ...(tls ? ['--tls-cert', tls.cert, '--tls-key', tls.key, '--tls-ca', tls.ca] : []),
  ],
  etcd({ id, directory, host, port, peerPort, address, peerAddress, tls }, all) {
    const scheme = tls ? 'https://' : 'http://';
    const security = tls
      ? [
          `cert-file=${tls.cert}`,
          `key-file=${tls.key}`,
          `trusted-ca-file=${tls.ca}`,
          'client-cert-auth',
        ]
      : [];
    return [
      ...['--name', id, '--data-dir', join(directory, 'data')],
      ...['--listen-client-urls', `${scheme}${host}:${port}`],
      ...['--advertise-client-urls', scheme + address],
      ...['--listen-peer-urls', `${scheme}${host}:${peerPort}`],
      ...['--initial-advertise-peer-urls', scheme + peerAddress],
      ...['--initial-cluster', all.map((each) => `${each.id}=${scheme}${each.peerAddress}`).join()],
      ...['--logger', 'zap', '--log-level', 'error'],
      ...security.flatMap((flag) => [`--${flag}`, `--peer-${flag}`]),
    ];
  },
  nats({ id, directory, host, port, peerPort, address, peerAddress, tls: files }, all) {
    const tls = files && {
      cert_file: files.cert,
      key_file: files.key,
      ca_file: files.ca,
      verify: true,
    };
    const routes = all.filter((each) => each.id !== id).map((each) => `nats://${each.peerAddress}`);
    const configuration = {
      server_name: id,
      listen: `${host}:${port}`,
      client_advertise: address,
      tls,
      jetstream: { store_dir: join(directory, 'data'), sync_interval: 'always' },
      cluster: {
        name: 'bench',
        listen: `${host}:${peerPort}`,
        advertise: peerAddress,
        routes,
        tls,
      },
    };
    const file = join(directory, 'nats.conf');
    writeFileSync(file, JSON.stringify(configuration, undefined, 2));
    return ['-c', file];
  },
};

/** Resolves with undefined if the server is not installed. */
export function startCluster(
  name: SystemName,
  options: ClusterOptions,
): Promise<KeyValueStore | undefined> {
  return startClusterFor<KeyValueStore>(name, options, clusterClients[name]);
}

/** Like `startCluster`, with another client. `connect` must reject until the cluster is ready. */
export async function startClusterFor<Client>(
  name: SystemName,
  { directory, defer, clients, isRemote, limits }: ClusterOptions,
  connect: (target: Target) => Promise<Client>,
): Promise<Client | undefined> {
  if ((await versionOf(programs[name], ['--version'])) === undefined) return undefined;
  const plans = await planServers(directory);
  const ports = plans.flatMap(({ port, peerPort }) => [port, peerPort]);
  const advertised = isRemote ? await delayed(ports, defer) : ports;
  const ca = isRemote ? await TestAuthority.createIn(join(directory, 'tls'), 'bench') : undefined;
  const members = await Promise.all(
    plans.map(async (plan) => ({
      ...plan,
      address: `${plan.host}:${advertised[ports.indexOf(plan.port)]}`,
      peerAddress: `${plan.host}:${advertised[ports.indexOf(plan.peerPort)]}`,
      tls: await ca?.nodes(plan.id),
    })),
  );
  const servers = members.map((own) => {
    const line = [programs[name], argumentsOf[name](own, members)] as const;
    return new ServerProcess(...(limits?.apply(line) ?? line), own);
  });
  defer(() => killServers(servers));
  const tls = await ca?.client('bench');
  return eventually(servers, () => connect({ members, tls, clients, defer }));
}

async function delayed(ports: readonly number[], defer: Defer): Promise<number[]> {
  const proxy = fork(new URL('delay-process.js', import.meta.url), ports.map(String));
  const exited = once(proxy, 'exit');
  defer(() => (proxy.kill(), exited));
  return ((await once(proxy, 'message')) as [number[]])[0];
}
