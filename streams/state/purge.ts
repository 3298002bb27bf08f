/** Machine version 6: removes the remnants of deleted streams that a replica has found (service/stream-erasure.ts). */
import type { KeyValues } from '../../machine/store/key-values.js';
import { compactPage } from './feed-compaction.js';
import { duePrefix } from './removal.js';
import type { PurgeCommand } from './stream-command.js';
import { streamAt } from './stream-record.js';

/** Before version 4, the key under `due/` of a removed stream kept its path until that time. A session's key has no path. */
export function isOrphanedDue(store: KeyValues, key: string): boolean {
  const path = key.startsWith(duePrefix) ? store.get<string>(key) : undefined;
  if (path === undefined || path === '') return false;
  return streamAt(store, path)?.id !== Number(key.split('/')[2]);
}

/** Each key is examined again, so an outdated command is harmless. */
export function applyPurge(store: KeyValues, { keys }: PurgeCommand): void {
  for (const key of keys) {
    if (isOrphanedDue(store, key)) store.delete(key);
    else compactPage(store, key);
  }
}
