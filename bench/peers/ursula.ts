/** Ursula, a multi-Raft server of the Durable Streams protocol, with the durability of LogLog. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { localHost } from '../../cli/serve/local-cluster.js';
import type { Contender } from '../contender.js';
import type { ServerPlan } from '../servers.js';
import {
  eventually,
  killServers,
  planServers,
  ServerProcess,
  startServers,
  urlOf,
  versionOf,
} from '../servers.js';
import { streamsLoad } from '../streams/stream-load.js';
import { create, send } from '../streams/stream-requests.js';

const program = 'ursula';

export const ursula: Contender = {
  name: 'ursula',
  notes:
    '`raft.wal.fsync = "always"` (by default, three nodes do not sync), six Raft groups, one core per node, and no cold storage, so streams stay in memory. Each connection follows 307 redirects and stays with the leader of its stream. The SSE reader connects to another node, and also follows redirects.',

  version: () => versionOf(program, ['--version']),

  async start(directory) {
    const plans = await planServers(directory);
    const servers = plans.map(
      (plan) => new ServerProcess(program, ['server', '--config', writeConfig(plan, plans)], plan),
    );
    const roots = plans.map(({ port }) => `${urlOf(port)}/bench`);
    return startServers(servers, async () => {
      for (const root of roots) {
        await eventually(servers, async () => {
          (await send('GET', new URL('/__ursula/ready', root))).resume();
        });
      }
      await eventually(servers, () => create(new URL(roots[0] ?? '')));
      return {
        prepare: (workload) => streamsLoad(roots, workload),
        stop: () => killServers(servers),
      };
    });
  },
};

/** Returns the path of the file. */
function writeConfig(plan: ServerPlan, plans: readonly ServerPlan[]): string {
  const peers = plans.map(
    ({ port }, index) => `{ node_id = ${index + 1}, url = "${urlOf(port)}" }`,
  );
  const settings = [
    `server.listen = "${localHost}:${plan.port}"`,
    `server.admin_listen = "${localHost}:${plan.peerPort}"`,
    'server.cluster_id = "bench"',
    'runtime.core_count = 1',
    `raft.node_id = ${plans.indexOf(plan) + 1}`,
    'raft.group_count = 6',
    `raft.peers = [${peers.join(', ')}]`,
    `raft.wal.path = ${JSON.stringify(join(plan.directory, 'wal'))}`,
    'raft.wal.fsync = "always"',
    'storage.cold.backend = "none"',
  ];
  const path = join(plan.directory, 'ursula.toml');
  writeFileSync(path, `${settings.join('\n')}\n`);
  return path;
}
