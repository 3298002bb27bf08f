/**
 * Removing its cursor does not retire a built-in machine: the next replica rebuilds the store from what the log still has. A
 * migration therefore copies those records, and recreates the cursor so that they are not reclaimed before the rebuild.
 */
import { storeCursors, tombstoneOf } from '../../../proto/protective-cursors.js';
import type { Cursors } from '../../log/cursors.js';
import { withCursor } from '../../log/cursors.js';
import { batchesOf } from '../../log/recent.js';
import type { History } from '../../replica/archiving/history.js';

const pageBytes = 2 ** 20;

export function removedStoreCursors(cursors: Cursors): string[] {
  return storeCursors.filter((name) => cursors.has(tombstoneOf(name)) && !cursors.has(name));
}

/**
 * Returns the removed cursors to recreate, each at the first offset of the log. A cursor whose last snapshot was trimmed is
 * omitted: with it, a replica would rebuild a partial state instead of reporting the loss.
 */
export async function recoverStoreCursors(
  history: History,
  cursors: Cursors,
  end: number,
  signal: AbortSignal,
): Promise<Cursors> {
  const { firstOffset } = history;
  const removed = removedStoreCursors(cursors);
  const recovered = new Map(firstOffset === 0 ? removed.map((name) => [name, firstOffset]) : []);
  for (let offset = firstOffset; offset < end && recovered.size < removed.length;) {
    signal.throwIfAborted();
    const page = await history.read(offset, pageBytes, end);
    for (const { header, body } of batchesOf(page)) {
      if (header.kind !== 'cursor') continue;
      for (const [name, position] of withCursor(new Map(), body))
        if (removed.includes(name) && position >= firstOffset) recovered.set(name, firstOffset);
    }
    offset = page.next;
  }
  return recovered;
}
