/** The stores that BullMQ runs on. Each stays up for the whole comparison. */
import { execFile } from 'node:child_process';
import { chmod } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { BackendFactory, IQueueBackend } from 'bullmq';
import { createPostgresBackend, createRedisBackend, Queue } from 'bullmq';
import { freeBasePort, LocalCluster, localHost } from '../../cli/serve/local-cluster.js';
import type { LogLog } from '../../index.js';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
import { RedisConnection } from '../peers/redis-connection.js';
import type { ServerPlan } from '../servers.js';
import { eventually, killServers, planServers, ServerProcess, versionOf } from '../servers.js';

export interface Backend {
  readonly connection: object;
  readonly factory: BackendFactory<IQueueBackend, never>;
}

/** Registers what stops the backend. */
export type Defer = (stop: () => Promise<unknown> | void) => void;

export interface BackendSystem {
  /** Undefined if its server is not installed. */
  start(directory: string, defer: Defer): Promise<Backend | undefined>;
}

async function planOne(directory: string): Promise<ServerPlan> {
  const [plan] = await planServers(directory);
  if (plan === undefined) throw new Error('no server is planned');
  return plan;
}

const syncedAppendOnlyFile = [
  ...['--appendonly', 'yes', '--appendfsync', 'always'],
  ...['--save', '', '--auto-aof-rewrite-percentage', '0'],
];

export const syncedRedis: BackendSystem = {
  async start(directory, defer) {
    if ((await versionOf('redis-server', ['--version'])) === undefined) return undefined;
    const plan = await planOne(directory);
    const { host, port } = plan;
    const flags = ['--bind', host, '--port', String(port), '--dir', plan.directory];
    const server = new ServerProcess('redis-server', [...flags, ...syncedAppendOnlyFile], plan);
    defer(() => killServers([server]));
    (await eventually([server], () => RedisConnection.open(port))).close();
    return { connection: { host, port }, factory: createRedisBackend };
  },
};

const postgres: BackendSystem = {
  async start(directory, defer) {
    if ((await versionOf('postgres', ['--version'])) === undefined) return undefined;
    const plan = await planOne(directory);
    const { host, port } = plan;
    // PostgreSQL refuses to run as root.
    const [program = 'env', ...user] =
      process.getuid?.() === 0
        ? ['setpriv', '--reuid=nobody', '--regid=nogroup', '--clear-groups']
        : [];
    await Promise.all([chmod(directory, 0o755), chmod(plan.directory, 0o777)]);
    const data = join(plan.directory, 'data');
    const init = [...user, 'initdb', '--auth=trust', '--username=bench', '--no-sync', data];
    await promisify(execFile)(program, init, { cwd: plan.directory });
    const flags = ['-D', data, '-h', host, '-p', String(port), '-k', ''];
    const server = new ServerProcess(program, [...user, 'postgres', ...flags], plan);
    defer(async () => {
      server.signal('SIGQUIT');
      await server.ended;
    });
    const connection = { host, port, user: 'bench', database: 'postgres' };
    await eventually([server], async () => {
      const options = { connection: { ...connection, migrate: true } };
      const queue = new Queue('schema', options, createPostgresBackend).on('error', () => {});
      try {
        await queue.waitUntilReady();
      } finally {
        await queue.close();
      }
    });
    return { connection, factory: createPostgresBackend };
  },
};

const embedded: BackendSystem = {
  async start(directory, defer) {
    const loglog = await open({ directory, handleSignals: false });
    defer(loglog.close);
    return { connection: {}, factory: await createBackend(loglog) };
  },
};

/** Resolves with a client without a disk. */
export async function startThreeNodes(directory: string, defer: Defer): Promise<LogLog> {
  const basePort = await freeBasePort(3);
  const flags = ['--streams', `${localHost}:0`];
  const options = { directory, basePort, count: 3, name: 'bench', flags };
  const cluster = new LocalCluster({ ...options, logLevel: 'error' });
  process.once('exit', () => cluster.kill());
  defer(() => cluster.stop());
  await cluster.start();
  const loglog = await open({ cluster: cluster.addresses, handleSignals: false });
  defer(loglog.close);
  return loglog;
}

const threeNodes: BackendSystem = {
  async start(directory, defer) {
    return {
      connection: {},
      factory: await createBackend(await startThreeNodes(directory, defer)),
    };
  },
};

export const systems = {
  embedded,
  'three-nodes': threeNodes,
  redis: syncedRedis,
  postgres,
};
