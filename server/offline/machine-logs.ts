/** What the commands for stopped nodes must know of machine logs: the reserved one, and those that named logs have got in a migration. */
import { LogLogError } from '../../proto/errors.js';
import { isMachineLog } from '../../proto/machine-log.js';
import type { Identity } from '../identity/identity.js';
import { loadIdentity } from '../identity/identity.js';
import type { LogState } from '../log/log-state.js';
import { foundedBy, isCurrent } from '../raft/membership.js';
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
  readonly identity: Identity;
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
    const { nodeId, incarnation } = identity;
    const membership = state.memberships.at(-1) ?? foundedBy(identity.members, new Map());
    // After an interrupted recovery, the log names another incarnation.
    const isOnlyMember =
      membership.members.length === 1 && isCurrent(membership, nodeId, incarnation);
    return { identity, state, isOnlyMember };
  } catch (error) {
    if (error instanceof LogLogError && ['DATA_CORRUPT', 'FORMAT_UNKNOWN'].includes(error.code))
      return undefined;
    throw error;
  }
}
