/** Leaves the client's log as a manual trim of a release before 0.13.0 could: it begins after cursors that still need its entries. */
import type { Client } from '../../client/client.js';
import { LogState } from '../../server/log/log-state.js';

/** The leader must run in this thread. Only its two checks of a trim see no cursors. */
export async function trimPastCursors(client: Client): Promise<{ firstOffset: number }> {
  const { end } = await client.end();
  const original = Object.getOwnPropertyDescriptor(LogState.prototype, 'cursors') ?? {};
  Object.defineProperty(LogState.prototype, 'cursors', {
    get(this: LogState) {
      const isCheck = /\b(isAllowed|assertRemovable)\b/.test(new Error().stack ?? '');
      return isCheck ? new Map() : original.get?.call(this);
    },
  });
  try {
    return await client.trim(end);
  } finally {
    Object.defineProperty(LogState.prototype, 'cursors', original);
  }
}
