/** LogLog as anybody starts it: three `loglog serve` processes and the client of the package. */
import { freeBasePort, hasLeader, LocalCluster, untilStatus } from '../cli/serve/local-cluster.js';
import type { Client } from '../index.js';
import { connect } from '../index.js';
import { clientLoad } from './client-driving.js';
import type { Cluster, Contender } from './contender.js';

const nodeCount = 3;
const electionTimeoutMs = 30_000;

export const loglog: Contender = {
  name: 'loglog',
  notes: 'Driven by its own client, in Node.js; bulk goes through a `Writer`.',

  async version() {
    return 'this checkout';
  },

  start: (directory) => startLogLog(directory),
};

/** `build` supplies the nodes and the client of another checkout. */
export async function startLogLog(
  directory: string,
  build = { LocalCluster, connect },
): Promise<Cluster & { readonly client: Client; readonly addresses: readonly string[] }> {
  const basePort = await freeBasePort(nodeCount);
  const cluster = new build.LocalCluster({
    directory,
    basePort,
    count: nodeCount,
    name: 'bench',
    logLevel: 'error',
  });
  const kill = () => cluster.kill();
  process.once('exit', kill);
  const end = async () => {
    kill();
    await Promise.all([...cluster.processes.values()].map(({ ended }) => ended));
    process.off('exit', kill);
  };
  try {
    await cluster.start();
    const client = await build.connect(cluster.addresses);
    const what = 'the election of a leader';
    await untilStatus(client, hasLeader, { timeoutMs: electionTimeoutMs, what });
    return {
      client,
      addresses: cluster.addresses,
      prepare: (workload) => clientLoad(client, workload),
      async stop() {
        try {
          await client.close({ timeoutMs: 1 });
        } finally {
          await end();
        }
      },
    };
  } catch (error) {
    await end();
    throw error;
  }
}
