/** What the commands for stopped nodes must know of machine logs: the reserved one, and those that named logs have got in a migration. */
import { LogLogError } from '../../proto/errors.js';
import { isMachineLog, machineLogName } from '../../proto/machine-log.js';
import { loadIdentity } from '../identity/identity.js';
import { findByName } from '../log/catalogue.js';
import type { LogState } from '../log/log-state.js';
import type { StoredLog } from './named-logs.js';
import { storedReplicas, whileLocked } from './named-logs.js';
import type { OfflineEnvironment } from './offline-log.js';
import { OfflineLog } from './offline-log.js';

/**
 * A migration copies the old records first, and adds the role last. A copy of a machine log that ends in between lacks commands.
 * The log that it came from has the same ID, and is told apart in the same way.
 */
export function endsBeforeRole(
  name: string,
  { role, dataEnd }: Pick<LogState, 'role' | 'dataEnd'>,
): boolean {
  return isMachineLog(name) && role?.holds !== 'machines' && (role !== null || dataEnd > 0);
}

export function endsBeforeRoleError(name: string, location: string): LogLogError {
  const message =
    `${location} ends before the state machines moved to log ${name}; use another copy or a later --until; ` +
    'to return to a time before the upgrade, restore all logs';
  return new LogLogError('DATA_CORRUPT', message);
}

interface StoppedLog {
  readonly state: LogState;
  readonly isOnlyMember: boolean;
}

/** The caller holds the lock. Undefined if the directory has no complete and intact log. */
export async function readStoppedLog(
  environment: OfflineEnvironment,
  directory: string,
): Promise<StoppedLog | undefined> {
  try {
    const identity = await loadIdentity(environment.disk, directory);
    if (identity === undefined) return undefined;
    const log = await OfflineLog.open(environment, directory, identity);
    const state = log.store.tip;
    await log.close();
    const members = state.memberships.at(-1)?.members.map(({ id }) => id) ?? identity.members;
    return { state, isOnlyMember: members.every((id) => id === identity.nodeId) };
  } catch (error) {
    if (error instanceof LogLogError && ['DATA_CORRUPT', 'FORMAT_UNKNOWN'].includes(error.code))
      return undefined;
    throw error;
  }
}

/** The replica of the reserved log that a stopped node can adopt without any other node, if its catalogue lists another or none. */
export function adoptableMachineLog(
  environment: OfflineEnvironment,
  data: string,
): Promise<StoredLog | undefined> {
  return whileLocked(environment.disk, data, async () => {
    const replicas = await storedReplicas(environment.disk, data);
    const copies = replicas.filter(({ name }) => name === machineLogName);
    const replica = copies.find(({ isRegistered }) => !isRegistered) ?? copies[0];
    const root = replica && (await readStoppedLog(environment, data));
    if (replica === undefined || root?.isOnlyMember !== true) return undefined;
    if (findByName(root.state.catalogue, machineLogName)?.key === replica.key) return undefined;
    const log = await readStoppedLog(environment, replica.location);
    return log?.isOnlyMember === true ? replica : undefined;
  });
}
