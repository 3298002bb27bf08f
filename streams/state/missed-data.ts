/** Counts the data that is removed before a group has acknowledged it. */
import type { KeyValues } from '../../machine/store/key-values.js';
import type { WorkItem } from './work-items.js';
import { addToTally, itemAt, replaceItem } from './work-items.js';
import type { Group } from './groups.js';
import { groupsCovering, hasScanned } from './groups.js';
import type { Point } from './stamps.js';
import type { StreamRecord } from './stream-record.js';
import { padded, startOf } from './stream-record.js';

interface Step {
  readonly store: KeyValues;
  readonly timeMs: number;
  readonly isLimitsVersion: boolean;
}

export function addMissed(step: Step, group: Group, missedBytes: number): void {
  const missedMs = step.isLimitsVersion && missedBytes > 0 ? step.timeMs : undefined;
  addToTally(step.store, group, { missedBytes, missedMs });
}

/**
 * Where a group starts in a stream that its scan finds. What a fork has inherited belongs to its source. From version 4
 * on, a stream that is younger than the group is owed from its beginning, so a trim before the scan counts as missed.
 */
export function firstOwed(step: Step, group: Group, stream: StreamRecord): Point {
  const isYounger = step.isLimitsVersion && stream.id > group.id;
  const { cut = 0, check } = stream.source ?? {};
  const isStart = cut === stream.start || (cut < stream.start && !isYounger);
  return isStart ? startOf(stream) : { position: cut, check };
}

/** The stream is deleted or has expired. From version 4 on, a leased work item stays until its worker has reported. */
export function noteRemoval(step: Step, path: string, stream: StreamRecord): void {
  const { store, isLimitsVersion } = step;
  const { id, tail, isGone } = stream;
  if (isGone) return;
  for (const group of groupsCovering(store, path)) {
    const item = itemAt(store, group, padded(id));
    if (item === undefined) {
      if (isLimitsVersion && !hasScanned(group, path))
        addMissed(step, group, tail - firstOwed(step, group, stream).position);
    } else if (isLimitsVersion && item.fence !== undefined)
      replaceItem(store, group, item, { ...item, removedTail: tail });
    else dropItem(step, group, item, tail - item.position);
  }
}

/** Removes the work item of a stream that no longer exists. */
export function dropItem(step: Step, group: Group, item: WorkItem, missedBytes: number): void {
  replaceItem(step.store, group, item, undefined);
  addMissed(step, group, missedBytes);
}
