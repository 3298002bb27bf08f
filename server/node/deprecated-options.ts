/**
 * Translates the deprecated node options of format 1 builds into current ones. They only supply the
 * cluster name: whether a node bootstraps or rejoins is always decided by identity/bootstrap.ts.
 */
import { systemClock } from '../../common/system.js';
import { systemDisk } from '../disk/system-disk.js';
import { askPeers } from '../identity/discovery.js';
import { invalid } from '../settings/host-port.js';
import { loadIdentity } from '../identity/identity.js';
import type { NodeOptions, StartOptions } from '../settings/options.js';
import { resolveOptions } from '../settings/options.js';
import { withDefaultPorts } from '../settings/secret-options.js';

export interface DeprecatedNodeOptions extends Omit<NodeOptions, 'clusterName'> {
  /** Omitting this is deprecated. The name is then read from the data directory or a running peer. */
  readonly clusterName?: string;
  /** @deprecated Use `clusterName`. */
  readonly newCluster?: string;
  /** @deprecated Use `clusterName`. */
  readonly createIfEmpty?: string;
  /** @deprecated Use `thread: false`. */
  readonly ownProcess?: boolean;
}

/** With a secret, the ID and the cluster name may be omitted. */
export type GivenNodeOptions = Omit<DeprecatedNodeOptions, 'id'> & Pick<StartOptions, 'id'>;

/** Warns about each deprecated form, and adds the defaults of a secret. Validation is left to `resolveOptions`. */
export async function currentOptions(given: GivenNodeOptions): Promise<StartOptions> {
  if (typeof given !== 'object' || given === null) return given;
  const { newCluster, createIfEmpty, ownProcess, ...options } = withDefaultPorts(given);
  const names = new Set(
    [options.clusterName, newCluster, createIfEmpty].filter((name) => name !== undefined),
  );
  if (names.size === 0 && options.secret !== undefined) names.add('loglog');
  if (names.size > 1) {
    throw invalid(
      `conflicting cluster names ${[...names].join(' and ')}; set only clusterName (--cluster-name)`,
    );
  }
  const clusterName = [...names][0] ?? (await existingClusterName(options));
  const warn = (
    form: string,
    replacement = `clusterName: '${clusterName}' (--cluster-name)`,
  ): void => {
    const message = `${form} is deprecated; use ${replacement}`;
    if (options.logger === undefined)
      process.emitWarning(`LogLog: ${message}`, 'DeprecationWarning');
    else options.logger.warn({}, message);
  };
  if (newCluster !== undefined) warn('newCluster (--new-cluster)');
  if (createIfEmpty !== undefined) warn('createIfEmpty');
  if (ownProcess !== undefined) warn('ownProcess', `thread: ${!ownProcess}`);
  if (names.size === 0) warn('starting a node without a cluster name');
  return { ...(ownProcess === true && { thread: false }), ...options, clusterName };
}

async function existingClusterName(options: Omit<StartOptions, 'clusterName'>): Promise<string> {
  const { id, directory, peers } = resolveOptions({ ...options, clusterName: 'unknown' });
  const identity = await loadIdentity(systemDisk, directory);
  if (identity !== undefined) return identity.clusterName;
  const others = new Map([...peers].filter(([peer]) => peer !== id));
  // Format 1 builds had no TLS.
  const answers = options.tls === undefined ? await askPeers(others, systemClock) : [];
  for (const [peer, answer] of answers) {
    if (typeof answer === 'string' || answer.phase !== 'member') continue;
    if (answer.nodeId === peer && answer.members.includes(id)) return answer.clusterName;
  }
  throw invalid(
    `clusterName (--cluster-name) is required, because data directory ${directory} does not belong to a cluster yet`,
  );
}
