/** Machine version 6: removes the remnants of deleted streams that a replica has found (service/stream-erasure.ts). */
import type { KeyValues } from '../../machine/store/key-values.js';
import { applyBlank } from './blanking.js';
import { blankPage, compactPage } from './feed-compaction.js';
import { noteRemoved } from './packing.js';
import { Rejected } from './rejected.js';
import { duePrefix } from './removal.js';
import { blankResults } from './sessions.js';
import type { BlankCommand, PurgeCommand } from './stream-command.js';
import { blankingVersion } from './stream-command.js';
import { streamAt } from './stream-record.js';

/** Before version 4, the key under `due/` of a removed stream kept its path until that time. A session's key has no path. */
export function isOrphanedDue(store: KeyValues, key: string): boolean {
  const path = key.startsWith(duePrefix) ? store.get<string>(key) : undefined;
  if (path === undefined || path === '') return false;
  return streamAt(store, path)?.id !== Number(key.split('/')[2]);
}

export function applyErasure(
  {
    store,
    offset,
    version,
  }: { readonly store: KeyValues; readonly offset: number; readonly version: number },
  command: PurgeCommand | BlankCommand,
): void {
  if (command.op === 'purge') return applyPurge(store, command, version);
  if (version < blankingVersion)
    throw new Rejected('UNAVAILABLE', 'the streams were restored to an earlier format; retry');
  applyBlank(store, command);
  noteRemoved(store, offset);
}

/** Each key is examined again, so an outdated command is harmless. */
function applyPurge(store: KeyValues, { keys, removed = [] }: PurgeCommand, version: number): void {
  for (const key of keys) {
    if (version >= blankingVersion) {
      blankResults(store, key, removed);
      blankPage(store, key);
    }
    if (isOrphanedDue(store, key)) store.delete(key);
    else compactPage(store, key);
  }
}
