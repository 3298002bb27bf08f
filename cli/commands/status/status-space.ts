/** Where the bytes of each log are, for `loglog status`. */
import type { LogsCheck } from '../../../client/checks/catalogue-checks.js';
import { machineLogIn } from '../../../client/checks/catalogue-checks.js';
import { spaceIn } from '../../../client/checks/log-checks.js';
import { formatSize } from '../../../common/wording.js';
import type { ClusterStatus } from '../../../index.js';
import type { SpaceStatus } from '../../../proto/space.js';

/** The space of the reserved log or, with `--log`, of the selected one. */
export function mainSpace(status: ClusterStatus, check: LogsCheck): SpaceStatus | undefined {
  return machineLogIn(check)?.space ?? spaceIn(status);
}

export function spaceJson(space: SpaceStatus | undefined): object | null {
  if (space === undefined) return null;
  const { reclaims, logBytes, liveBytes, reclaimableBytes, spareBytes = null } = space;
  const { heldBy = null } = space;
  return { reclaims, logBytes, liveBytes, reclaimableBytes, spareBytes, heldBy };
}

export const spaceColumns = ['live', 'reclaimable', 'spare'];

export function spaceCells(space: SpaceStatus | undefined): string[] {
  return [space?.liveBytes, space?.reclaimableBytes, space?.spareBytes].map((bytes) =>
    bytes === undefined ? '-' : formatSize(bytes),
  );
}

export function spaceLines(status: ClusterStatus, check: LogsCheck): string[] {
  const parts = spaceCells(mainSpace(status, check)).flatMap((size, index) =>
    size === '-' ? [] : [`${size} ${spaceColumns[index]}`],
  );
  const title = machineLogIn(check) === undefined ? 'space' : 'space of streams, keys and jobs';
  return parts.length === 0 ? [] : [`${title}: ${parts.join(', ')}`];
}
