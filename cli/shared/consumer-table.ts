/** How `loglog status` and `loglog cursors` show the lag of consumers. */
import { formatElapsed, formatSize } from '../../common/wording.js';
import type { ConsumerRow, Consumers } from '../../client/checks/consumer-rows.js';
import { shownOffset } from '../../client/checks/consumer-rows.js';
import type { CursorLag } from '../../proto/cursor-lag.js';
import { formatTable } from './output.js';

/** `firstOffset` is set if retention has passed the cursor. Its consumer has stopped, so a lag would mislead. */
export function lagCells(cursor: CursorLag & Pick<ConsumerRow, 'firstOffset'>): string[] {
  const { lagBytes, oldestWaitMs, firstOffset } = cursor;
  if (firstOffset !== undefined) return ['missed entries', '-'];
  return [formatSize(lagBytes), lagBytes === 0 ? '-' : formatElapsed(oldestWaitMs)];
}

/** Returns no lines if there is nothing to show, and otherwise begins with an empty one. */
export function consumerLines({ rows, unchecked }: Consumers, rowsMax = Infinity): string[] {
  const cells = rows
    .slice(0, rowsMax)
    .map((row) => [row.name, titleOf(row.log), `${shownOffset(row)}`, ...lagCells(row)]);
  const header = ['consumer', 'log', 'offset', 'lag', 'oldest wait'];
  const lines = rows.length === 0 ? [] : formatTable([header, ...cells], 2);
  if (rows.length > rowsMax) lines.push(`and ${rows.length - rowsMax} more; see 'loglog cursors'`);
  if (unchecked.length > 0)
    lines.push(
      `note: the consumers of these logs are unknown: ${unchecked.map(titleOf).join(', ')}`,
    );
  return lines.length === 0 ? [] : ['', ...lines];
}

function titleOf(log: string | null): string {
  return log ?? '(default)';
}
