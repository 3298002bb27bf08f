/** The usual Node.js client of each cluster. Those of etcd and NATS are connected to the leader, which is their best case. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { open } from '../../index.js';
import type { CertificateFiles } from '../../test/support/certificates.js';
import type { Defer } from '../jobs/backends.js';

export interface KeyValueStore {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
}

export interface Target {
  readonly members: readonly { readonly id: string; readonly address: string }[];
  readonly tls: CertificateFiles | undefined;
  readonly clients: string;
  readonly defer: Defer;
}

/** The parts that are used. These packages are not dependencies. */
interface Packages {
  etcd3: {
    Etcd3: new (options: object) => {
      put(key: string): { value(value: string): { exec(): Promise<unknown> } };
      get(key: string): { string(): Promise<string | null> };
      maintenance: { status(): Promise<{ leader: string; header: { member_id: string } }> };
      close(): void;
    };
  };
  '@nats-io/transport-node': { connect: (options: object) => Promise<{ close(): Promise<void> }> };
  '@nats-io/kv': {
    Kvm: new (connection: object) => { create(name: string, options: object): Promise<Bucket> };
  };
}

interface Bucket {
  put(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<{ string(): string } | null>;
  status(): Promise<{ streamInfo: { cluster: { leader: string } } }>;
}

function load<Name extends keyof Packages>(clients: string, name: Name): Packages[Name] {
  return createRequire(join(clients, 'package.json'))(name) as Packages[Name];
}

/** Throws unless the clients are installed in this directory. */
export function checkClients(clients: string): void {
  const names = ['etcd3', '@nats-io/transport-node', '@nats-io/jetstream', '@nats-io/kv'];
  try {
    for (const name of names) createRequire(join(clients, 'package.json')).resolve(name);
  } catch (cause) {
    throw new Error(
      `run 'npm install --prefix ~/clients ${names.join(' ')}', and pass --clients ~/clients`,
      { cause },
    );
  }
}

/** Each rejects until its cluster is ready. */
export const clusterClients = {
  async loglog({ members, tls, defer }) {
    const cluster = members.map(({ address }) => address);
    const { keys, close } = await open({ cluster, handleSignals: false, ...(tls && { tls }) });
    defer(close);
    await keys.set('ready', true);
    return {
      set: (key, value) => keys.set(key, value),
      get: async (key) => (await keys.get(key))?.value,
    };
  },
  async etcd({ members, tls, clients, defer }) {
    const { Etcd3 } = load(clients, 'etcd3');
    const credentials = tls && {
      rootCertificate: readFileSync(tls.ca),
      certChain: readFileSync(tls.cert),
      privateKey: readFileSync(tls.key),
    };
    const grpcOptions = {
      'grpc.enable_http_proxy': 0,
      ...(tls && { 'grpc.ssl_target_name_override': 'localhost' }),
    };
    for (const { address } of members) {
      const hosts = `${tls ? 'https' : 'http'}://${address}`;
      const etcd = new Etcd3({ hosts, credentials, grpcOptions });
      defer(() => etcd.close());
      const { leader, header } = await etcd.maintenance.status();
      if (leader !== header.member_id) continue;
      return {
        set: (key, value) => etcd.put(key).value(value).exec(),
        get: (key) => etcd.get(key).string(),
      };
    }
    throw new Error('etcd has no leader');
  },
  async nats({ members, tls: files, clients, defer }) {
    const { connect } = load(clients, '@nats-io/transport-node');
    const { Kvm } = load(clients, '@nats-io/kv');
    const tls = files && { caFile: files.ca, certFile: files.cert, keyFile: files.key };
    for (const { id, address } of members) {
      const connection = await connect({ servers: address, tls });
      defer(() => connection.close());
      const bucket = await new Kvm(connection).create('bench', { replicas: 3, storage: 'file' });
      if ((await bucket.status()).streamInfo.cluster.leader !== id) continue;
      return {
        set: (key, value) => bucket.put(key, value),
        get: async (key) => (await bucket.get(key))?.string(),
      };
    }
    throw new Error('the bucket has no leader');
  },
} satisfies Record<string, (target: Target) => Promise<KeyValueStore>>;
