/** Where the bytes of each log are, for `loglog status`. */
import { spaceIn } from '../../../client/checks/log-checks.js';
import { formatSize } from '../../../common/wording.js';
import type { ClusterStatus } from '../../../index.js';
import type { SpaceStatus } from '../../../proto/space.js';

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

export function spaceLines(status: ClusterStatus): string[] {
  const parts = spaceCells(spaceIn(status)).flatMap((size, index) =>
    size === '-' ? [] : [`${size} ${spaceColumns[index]}`],
  );
  return parts.length === 0 ? [] : [`space: ${parts.join(', ')}`];
}
