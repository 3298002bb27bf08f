/** What is removed from a log and when, and the cursors that keep the snapshots of state machines in it. */
import type { VNode } from 'preact';
import { formatSize, retentionText } from '../../common/wording.js';
import { isProtected, isTombstoneName, machineCursors } from '../../proto/protective-cursors.js';
import type { CursorRow, LogRow } from '../backend/console-messages.js';
import { recordsMachine } from '../backend/console-messages.js';
import { Cursors } from './cursor-table.js';
import { visibleName } from './data-formats.js';
import { commandLine, withTarget } from './target-commands.js';
import { Table } from './widgets.js';

const builtInMachines: ReadonlyMap<string, string> = new Map([
  ['streams', 'Streams and consumer groups'],
  [recordsMachine, 'Keys, locks and jobs'],
]);

/** The limits of a log. A log of state machines shrinks without any. */
export function retentionSummary({ retention, space }: LogRow): string {
  const limits = retention && retentionText(retention);
  if (space?.reclaims !== true) return limits ?? 'unknown';
  return limits === undefined || limits === retentionText({})
    ? 'until superseded'
    : `until superseded; ${limits}`;
}

/** Only logs with streams or state machines report their space. */
export function Reclaiming({ log }: { log: LogRow }): VNode | null {
  const { space, archive } = log;
  if (space === undefined) return null;
  return (
    <section class="card explanation" aria-label="Reclaiming">
      <p>
        <strong>
          {formatSize(space.liveBytes)} live, {formatSize(space.reclaimableBytes)} reclaimable.
        </strong>{' '}
        {space.reclaims ? (
          <>
            The entries of streams, keys, locks, jobs and state machines are{' '}
            {archive ? 'left to the archive' : 'removed'} automatically after the next snapshot. A
            snapshot is due when more is reclaimable than is live, and that is over 64 MiB, or over
            4 MiB for 30 seconds (with the default segment size).
          </>
        ) : (
          <>
            Reclaiming is off, so superseded entries stay. To turn it on, run{' '}
            <code>{commandLine('reclaim')}</code>.
          </>
        )}{' '}
        <a href="runbooks/retention.html#reclaiming" target="_blank">
          Details
        </a>
      </p>
      {space.heldBy && <p class="held">Held back: {visibleName(withTarget(space.heldBy))}</p>}
    </section>
  );
}

/** The cursor of a machine stays at its last snapshot, so its distance from the end is not a lag. */
export function LogCursors({ log, rows }: { log: string; rows: readonly CursorRow[] }): VNode {
  const kept = rows.filter(({ name }) => isProtected(name));
  const consumers = rows.filter(({ name }) => !isProtected(name) && !isTombstoneName(name));
  return (
    <>
      <Cursors title="Cursor" rows={consumers} log={log || null} />
      {kept.length > 0 && (
        <section class="card cursors">
          <Table label="State machines">
            <thead>
              <tr>
                <th>State kept in this log</th>
                <th class="number">Needs the log from offset</th>
                <th>Until</th>
              </tr>
            </thead>
            <tbody>
              {kept.map(({ name, offset }) => (
                <tr key={name}>
                  <td class="name">
                    {builtInMachines.get(name.replace(machineCursors, ''))}{' '}
                    <span class="muted">{visibleName(name)}</span>
                  </td>
                  <td class="number mono">{offset}</td>
                  <td>
                    {machineCursors.test(name)
                      ? 'its next snapshot'
                      : 'no tiered stream refers to it'}
                  </td>
                </tr>
              ))}
            </tbody>
          </Table>
        </section>
      )}
    </>
  );
}
