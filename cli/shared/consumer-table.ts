/** How `loglog status` and `loglog cursors` show the lag of consumers. */
import { formatElapsed, formatSize } from '../../common/wording.js';
import type { ConsumerRow, Consumers } from '../../client/checks/consumer-rows.js';
import { shownOffset } from '../../client/checks/consumer-rows.js';
import { troubleOf } from '../../client/checks/consumer-troubles.js';
import { printable } from '../../common/printable.js';
import { readablePath } from '../../common/readable-path.js';
import { formatTable } from './output.js';

/** A consumer that retention has passed has stopped, so a lag would mislead. */
export function lagCells(row: ConsumerRow): string[] {
  const { lagBytes, oldestWaitMs } = row;
  if (troubleOf(row) === 'gap') return ['missed entries', '-'];
  return [formatSize(lagBytes), lagBytes === 0 ? '-' : formatElapsed(oldestWaitMs)];
}

/** Returns no lines if there is nothing to show, and otherwise begins with an empty one. */
export function consumerLines(consumers: Consumers, rowsMax = Infinity): string[] {
  const { rows, unchecked, feedsFailure } = consumers;
  const ofLogs = [['consumer', 'log', 'offset', 'lag', 'oldest wait']];
  // The position of a feed would fill most of a line.
  const ofFeeds = [['consumer', 'feed', 'next stream', 'lag', 'oldest wait']];
  for (const row of rows.slice(0, rowsMax)) {
    const { name, log = null, feed, next } = row;
    if (feed === undefined)
      ofLogs.push([name, titleOf(log), `${shownOffset(row)}`, ...lagCells(row)]);
    else
      ofFeeds.push([
        name,
        prefixCell(feed),
        next ? readablePath(next.path) : '-',
        ...lagCells(row),
      ]);
  }
  const lines = [
    ...(ofLogs.length > 1 ? ['', ...formatTable(ofLogs, 2)] : []),
    ...(ofFeeds.length > 1 ? ['', ...formatTable(ofFeeds, 3)] : []),
  ].slice(1);
  if (rows.length > rowsMax) lines.push(`and ${rows.length - rowsMax} more; see 'loglog cursors'`);
  if (unchecked.length > 0)
    lines.push(
      `note: the consumers of these logs are unknown: ${unchecked.map(titleOf).join(', ')}`,
    );
  if (feedsFailure !== undefined)
    lines.push(`note: the consumers of feeds are unknown: ${printable(feedsFailure)}`);
  return lines.length === 0 ? [] : ['', ...lines];
}

export function prefixCell(prefix: string): string {
  return prefix === '' ? "''" : readablePath(prefix);
}

function titleOf(log: string | null): string {
  return log ?? '(default)';
}
