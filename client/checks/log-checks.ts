/** Checks every log in the catalogue, for `loglog status`, `loglog health` and the console. */
import { namedLogArchive } from '../../common/parse/archive-url.js';
import { asLogLogError } from '../../proto/errors.js';
import type { LogInfo } from '../../proto/logs.js';
import type { ArchiveStatus } from '../../proto/node-status.js';
import type { SpaceStatus } from '../../proto/space.js';
import { Scope } from '../../common/call-scope.js';
import type { ClusterStatus } from '../calls.js';
import type { Client } from '../client.js';

export interface LeaderCheck {
  /** As reported by the leader of the log. */
  readonly archive?: ArchiveStatus | undefined;
  /** Why the archive of the log is failing, or could not be checked. */
  readonly problem?: string | undefined;
  readonly space?: SpaceStatus | undefined;
}

/** Without a leader, the status of any node, which has no progress. */
export function archiveIn({ nodes, leader }: ClusterStatus): ArchiveStatus | undefined {
  const reachable = nodes.filter((node) => node.reachable);
  const ordered = [...reachable.filter(({ id }) => id === leader), ...reachable];
  return ordered.find(({ archive }) => archive !== undefined)?.archive;
}

/** Undefined without a leader, and in a log without machines. */
export function spaceIn({ nodes, leader }: ClusterStatus): SpaceStatus | undefined {
  const node = nodes.find(({ id }) => id === leader);
  return node?.reachable ? node.space : undefined;
}

/** Whether requests to the log can succeed. If not, `availabilityProblems` says why, and other checks need not wait for it. */
export function isServed({ id, leader }: LogInfo): boolean {
  return id !== undefined && leader !== undefined;
}

/** Asks the leader of a log in the catalogue. `clusterUrl` is the archive of the default log. Never rejects. */
export async function checkLeader(
  client: Client,
  { name, id: logId, leader }: LogInfo,
  clusterUrl: string | undefined,
  timeoutMs: number,
): Promise<LeaderCheck> {
  const unchecked = (reason: string): LeaderCheck =>
    clusterUrl === undefined ? {} : { problem: `the archive was not checked: ${reason}` };
  if (leader === undefined) return unchecked('the log has no leader');
  if (logId === undefined) return unchecked('the log is still being created');
  // Resolving the name takes a request of its own.
  const scope = new Scope(client.environment.clock, 'the request', { timeoutMs: 2 * timeoutMs });
  try {
    const { signal } = scope;
    const { nodes } = await client.log(name).status({ node: leader, timeoutMs, signal });
    const node = nodes.find(({ id }) => id === leader);
    if (node?.reachable !== true) return unchecked(node?.error.message ?? 'no response');
    const { archive, space } = node;
    const expected = clusterUrl && namedLogArchive(clusterUrl, name);
    return { archive, space, problem: archive?.problem ?? mismatch(archive, expected, leader) };
  } catch (error) {
    return unchecked(asLogLogError(scope.reason ?? error).message);
  } finally {
    scope.end();
  }
}

/** A leader needs a moment to follow the cluster. */
function mismatch(
  archive: ArchiveStatus | undefined,
  expected: string | undefined,
  leader: string,
): string | undefined {
  if (archive?.url === expected) return undefined;
  if (archive === undefined) return `the log has no archive; set archive (--archive) on ${leader}`;
  return `the log is still archived at ${archive.url}; keep that location`;
}
