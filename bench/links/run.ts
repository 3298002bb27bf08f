/** Runs the workloads against one cluster of each system. All stay up, and each node has a host of its own. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { inDirectory, sync } from '../run.js';
import type { ServerPlan } from '../servers.js';
import { killServers, ServerProcess } from '../servers.js';
import type { Job } from './driver.js';
import type { Host } from './network.js';
import { Network } from './network.js';
import type { Sample, Scenario } from './results.js';
import type { SystemName } from './systems.js';
import { systems } from './systems.js';

export interface RunOptions extends Omit<Job, 'clusters'>, Scenario {
  readonly systems: readonly SystemName[];
  readonly mbit: number;
  readonly clientMbit: number;
  /** The checkout whose nodes run LogLog. */
  readonly nodeCheckout: string;
  readonly directory: string;
  readonly signal: AbortSignal;
  onSample(sample: Sample): void;
}

const driverPath = fileURLToPath(new URL('driver.js', import.meta.url));

export async function runScenario(options: RunOptions): Promise<void> {
  await sync();
  await Network.during((network) =>
    inDirectory(options.directory, 'links', async (directory) => {
      const client = network.addHost(options.client === 'limited' ? options.clientMbit : undefined);
      const servers: ServerProcess[] = [];
      try {
        const clusters = options.systems.map((system) => {
          const nodes = Array.from({ length: options.nodes }, (_, index) => {
            const host = network.addHost(options.mbit);
            return { host, plan: planOf(`n${index + 1}`, host, join(directory, system)) };
          });
          const plans = nodes.map(({ plan }) => plan);
          for (const { host, plan } of nodes) {
            const command = systems[system].serve(plan, plans, options.nodeCheckout);
            servers.push(new ServerProcess('ip', [...host.exec, ...command], plan));
          }
          return { system, plans };
        });
        // A server that has ended explains a failure of the driver, and invalidates its success.
        await drive(client, clusters, options).finally(() => {
          for (const server of servers) server.check();
        });
      } finally {
        await killServers(servers);
      }
    }),
  );
}

function planOf(id: string, { address }: Host, parent: string): ServerPlan {
  const directory = join(parent, id);
  mkdirSync(directory, { recursive: true });
  return { id, directory, host: address, port: 7600, peerPort: 7601 };
}

async function drive(host: Host, clusters: Job['clusters'], options: RunOptions): Promise<void> {
  const { checkout, workloads, clients, warmUpSeconds, seconds, signal } = options;
  const job: Job = { clusters, checkout, workloads, clients, warmUpSeconds, seconds };
  const driver = spawn('ip', [...host.exec, process.execPath, driverPath, JSON.stringify(job)], {
    // Without proxy variables: the namespace reaches nothing but the servers.
    env: { PATH: process.env['PATH'] },
    stdio: ['ignore', 'pipe', 'inherit'],
    signal,
  });
  createInterface(driver.stdout).on('line', (line) => options.onSample(JSON.parse(line) as Sample));
  const [status] = (await once(driver, 'close')) as [number | null];
  if (status !== 0) throw new Error('the load generator has failed');
}
