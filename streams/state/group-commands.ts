/** Creates and deletes consumer groups, scans the streams that existed before, and retries or discards failures. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { boundPrefixes, checkNoReducer } from './bindings.js';
import { removeLetter } from './dead-letters.js';
import { itemAt, makeExclusive, newItem, replaceItem, retried, skipped } from './work-items.js';
import type { Group, GroupIdentity, GroupSettings } from './groups.js';
import {
  checkSettings,
  covers,
  existingGroup,
  groupNamed,
  groupsIn,
  groupsMax,
  isSchedule,
  spellingStarts,
  writeGroup,
} from './groups.js';
import { firstOwed } from './missed-data.js';
import { acknowledge } from './progress.js';
import { Rejected } from './rejected.js';
import type { Removal } from './removal.js';
import { removeAllData } from './removal.js';
import type { StreamRecord } from './stream-record.js';
import { streamKey } from './stream-record.js';

/** The most streams that one command scans. */
const scannedMax = 500;

const deletedKey = 'groups-deleted';
const deletedMax = 256;

interface CreateGroup extends GroupSettings {
  readonly action: 'create';
  readonly name: string;
  /** For a shard, the token that the reserved log has assigned. */
  readonly token?: string | undefined;
  readonly skipsExisting: boolean;
}

/** All shards have the group. Any that lacks it later is new or restored, and must not skip its data. */
interface GroupInstalled extends GroupIdentity {
  readonly action: 'installed';
}

interface DeleteGroup extends GroupIdentity {
  readonly action: 'delete';
}

interface ResolveFailures extends GroupIdentity {
  readonly action: 'retry' | 'discard';
  /** Work items; each is resolved only while it is parked at that position. The field name is in the stored command. */
  readonly cursors: readonly (readonly [key: string, position: number])[];
}

export type GroupChange = CreateGroup | GroupInstalled | DeleteGroup | ResolveFailures;

export type GroupCommand = GroupChange & { readonly op: 'group' };

export interface GroupStep extends Removal {
  readonly id: number;
  /** The unique token of this command; see `tokenAt`. */
  readonly token: string;
  /** Receives the paths of streams that are trimmed. */
  readonly changed: string[];
}

/** Every change is idempotent. */
export function applyGroupChange(step: GroupStep, change: GroupChange): void {
  const { store } = step;
  switch (change.action) {
    case 'create':
      return create(step, change);
    case 'installed':
      return writeGroup(store, change.name, {
        ...existingGroup(store, change),
        skipsExisting: false,
      });
    case 'delete':
      return remove(store, change);
    case 'retry':
    case 'discard':
      return resolveFailures(step, change);
  }
}

function create({ store, id, token: own, isLimitsVersion }: GroupStep, change: CreateGroup): void {
  const { name, prefix, onFailure, trim, token = own, skipsExisting } = change;
  if (store.get<string[]>(deletedKey)?.includes(token) === true) {
    throw new Rejected(
      'STREAM_NOT_FOUND',
      `consumer group ${name} is being deleted; if that was interrupted, delete it again`,
    );
  }
  const existing = groupNamed(store, name);
  if (existing !== undefined) {
    checkSettings(existing, change);
    // The reserved log was restored to a time before the group. The positions in this shard are still valid.
    if (change.token !== undefined) writeGroup(store, name, { ...existing, token });
    return;
  }
  if (groupsIn(store).length >= groupsMax) {
    throw new Rejected(
      'RESOURCE_EXHAUSTED',
      `the limit of ${groupsMax} consumer groups and schedules is reached; delete one that will never run again with 'loglog groups delete'`,
    );
  }
  if (isLimitsVersion) checkNoReducer(change, boundPrefixes(store));
  const scanFrom = skipsExisting ? undefined : '';
  writeGroup(store, name, { name, token, id, prefix, onFailure, trim, skipsExisting, scanFrom });
}

/** Remembers the token, so that a worker which has not noticed yet cannot add the group to a shard again. */
function remove(store: KeyValues, { name, token }: DeleteGroup): void {
  const deleted = store.get<string[]>(deletedKey) ?? [];
  if (deleted.includes(token)) return;
  store.set(deletedKey, [...deleted, token].slice(-deletedMax));
  const group = groupNamed(store, name);
  if (group === undefined) return;
  writeGroup(store, name, undefined);
  removeAllData(store, group.id);
}

function resolveFailures(step: GroupStep, change: ResolveFailures): void {
  const { store, timeMs } = step;
  const group = existingGroup(store, change);
  if (step.isLimitsVersion && change.action === 'retry' && isSchedule(group))
    makeExclusive(store, group);
  for (const [key, position] of change.cursors) {
    const item = itemAt(store, group, key);
    if (item?.queue !== 'parked' || item.position !== position) continue;
    const ready = retried(item, timeMs);
    if (change.action === 'retry') replaceItem(store, group, item, ready);
    else if (item.letter !== undefined) removeLetter(store, group, item);
    else acknowledge(step, group, item, skipped(ready));
  }
}

/** Runs one step of the scan. Appends create no work item for a stream that the scan has not reached yet. */
export function scan(step: GroupStep, group: Group): void {
  const { store, timeMs } = step;
  if (group.scanFrom === undefined) return;
  let left = scannedMax;
  for (const start of spellingStarts(group.prefix)) {
    const range = { prefix: streamKey(start), from: streamKey(group.scanFrom) };
    for (const [key, stream] of store.entries<StreamRecord>(range)) {
      const path = key.slice(streamKey('').length);
      if (left === 0) return writeGroup(store, group.name, { ...group, scanFrom: path });
      left -= 1;
      const first = firstOwed(step, group, stream);
      if (covers(group, path) && !stream.isGone && first.position < stream.tail)
        replaceItem(store, group, undefined, newItem(path, stream.id, first, timeMs));
    }
  }
  writeGroup(store, group.name, { ...group, scanFrom: undefined });
}
