/** Keeps a process that omits options from running the node of a data directory as something else. */
import { LogLogError } from '../../proto/errors.js';
import type { NodeStatus } from '../../proto/node-status.js';
import type { Disk } from '../../server/disk/disk.js';
import {
  isProvisional,
  keepingId,
  keepingName,
  restoreAdvice,
} from '../../server/identity/directory.js';
import { loadIdentity } from '../../server/identity/identity.js';
import type { Plan } from './plan.js';
import { nodeOptionsOf } from './plan.js';
import { namesCluster, strayAdvice } from './shared-options.js';

const nameAdvice =
  'with open, the names come from the options id and clusterName, or LOGLOG_ID and LOGLOG_CLUSTER_NAME';

/** Takes the names that a process omits from the directory, unless it names a cluster. Throws WRONG_NODE and WRONG_CLUSTER. */
export async function withStoredNames(plan: Plan, disk: Disk): Promise<Plan> {
  const { directory } = plan;
  // The node reports or repairs an identity that cannot be read.
  const stored = await loadIdentity(disk, directory).catch(() => undefined);
  if (stored === undefined) return plan;
  if (namesCluster(plan.options) && (await isProvisional(disk, directory, stored))) return plan;
  const names = { id: stored.nodeId, clusterName: stored.clusterName };
  const options = namesCluster(plan.options) ? plan.options : { ...names, ...plan.options };
  const { id = names.id, clusterName } = nodeOptionsOf({ directory, options });
  const advice = `${nameAdvice}${restoreAdvice(stored, { id, clusterName }) || strayAdvice(options)}`;
  if (id !== names.id) {
    const message = `data directory ${directory} belongs to node ${names.id}, but this is ${id}; ${keepingId(stored)}; ${advice}`;
    throw new LogLogError('WRONG_NODE', message);
  }
  if (clusterName !== names.clusterName) {
    const message = `data directory ${directory} belongs to cluster ${names.clusterName}, but this is a node of ${clusterName}; ${keepingName(stored)}; ${advice}`;
    throw new LogLogError('WRONG_CLUSTER', message);
  }
  return { ...plan, options };
}

/** A node without a port for its peers would hold the directory forever, waiting for a quorum. Throws CONFIG_INVALID. */
export function checkAlone(
  { directory, isCommand }: Plan,
  id: string,
  { nodes }: NodeStatus,
): void {
  const others = nodes.filter((node) => node.votes && node.id !== id).map((node) => node.id);
  if (others.length === 0) return;
  const advice = isCommand
    ? 'start the application, or reach the other nodes with --cluster'
    : `start the application first, or pass its options, such as LOGLOG_ID and LOGLOG_PEERS; to return to one node, first run 'loglog members voters ${id}' while the cluster is running`;
  const message = `data directory ${directory} belongs to ${id} of a cluster with ${others.join(', ')}, and no process with the option peers has it open; ${advice}`;
  throw new LogLogError('CONFIG_INVALID', message);
}
