/** Keeps commands from enabling formats that a running process cannot read. */
import type { DirectoryClient } from '../../embed/directory/connect.js';
import { isUpgradePending } from '../../embed/pending-upgrade.js';
import { LogLogError } from '../../proto/errors.js';
import { callTimeoutMs } from './target.js';

/** Throws CHANGE_REJECTED if a process of an earlier release has the data directory open. */
export function checkProcesses(attached: DirectoryClient | undefined): void {
  if (attached?.hasEarlier())
    throw upgradeRefusal('a process of an earlier release has the data directory open; restart it');
}

/** Like `checkProcesses`, for one step of an upgrade. Repeating a step after the upgrade changes nothing, and is allowed. */
export async function checkUpgradeStep(attached: DirectoryClient | undefined): Promise<void> {
  if (attached?.hasEarlier() && (await isUpgradePending(attached.client, callTimeoutMs)))
    checkProcesses(attached);
}

export function upgradeRefusal(reason: string): LogLogError {
  return new LogLogError('CHANGE_REJECTED', `cannot upgrade yet: ${reason}`);
}
