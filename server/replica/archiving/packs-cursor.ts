/** Keeps the cursor of tiered streams at or below their oldest live pack, which may be the only copy of its data. */
import { LogLogError } from '../../../proto/errors.js';
import { referenceCursors, streamsCursor } from '../../../proto/protective-cursors.js';
import type { SaveCursorRequest } from '../../../proto/service.js';
import { archiveOff } from '../../settings/options.js';
import type { ArchiveContext } from './archive-context.js';
import { pendingChange } from './archive-location.js';

/**
 * Throws CONDITION_FAILED if the request would release packs while the log has streams. Only a gateway knows which packs
 * are live, and it saves the cursor with the `point` of its state. An operator who has set `archive` to `off` on every
 * member may still give the packs up, which frees a full disk after the bucket was lost.
 */
export function checkPacksKept(
  context: ArchiveContext,
  { name, offset = Infinity, point, ifAbsent }: SaveCursorRequest,
): void {
  const { cursors } = context.store.tip;
  const position = cursors.get(name) ?? Infinity;
  if (!referenceCursors.test(name) || offset <= position || !cursors.has(streamsCursor)) return;
  if (point !== undefined || (ifAbsent === true && offset < Infinity)) return;
  if (pendingChange(context) === archiveOff) return;
  throw new LogLogError(
    'CONDITION_FAILED',
    `cursor ${JSON.stringify(name)} protects the data of tiered streams, and only their gateways advance it; ` +
      'to release that data, delete or trim the streams',
  );
}
