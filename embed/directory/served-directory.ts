/** Whether a data directory that no application shares belongs to a running cluster, as that of `loglog serve` does. */
import { readdir } from 'node:fs/promises';
import type { Client } from '../../client/client.js';
import { systemDisk } from '../../server/disk/system-disk.js';
import { loadIdentity } from '../../server/identity/identity.js';

/** A node on this host that takes longer to answer counts as stopped. */
const timeoutMs = 3000;

/** Undefined if the directory has no node that this user can read. */
export async function belongsTo(client: Client, directory: string): Promise<boolean | undefined> {
  const stored = await loadIdentity(systemDisk, directory).catch(() => undefined);
  if (stored === undefined) return undefined;
  // Asking only this node avoids waiting for unreachable ones, but fails if it is not a member.
  const { clusterId, nodes } = await client
    .status({ node: stored.nodeId, timeoutMs })
    .catch(() => client.status({ timeoutMs }));
  if (stored.clusterId !== clusterId) return false;
  // If the node runs without having locked this directory, the directory is a copy.
  const isRunning = nodes.some(({ id, reachable }) => id === stored.nodeId && reachable);
  return !isRunning || isLocked(directory);
}

/** A snapshot of a running node has the lock file too, but no process holds it. */
async function isLocked(directory: string): Promise<boolean> {
  if (!(await readdir(directory)).some((name) => /^lock\b/.test(name))) return false;
  const lock = await systemDisk.lock(directory).catch(() => undefined);
  await lock?.release();
  return lock === undefined;
}
