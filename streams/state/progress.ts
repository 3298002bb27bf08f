/** Moves a group's position in a stream, and trims what every group has acknowledged. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { assert } from '../../proto/errors.js';
import type { WorkItem } from './work-items.js';
import { itemAt, replaceItem } from './work-items.js';
import type { Group } from './groups.js';
import { groupsCovering, hasScanned } from './groups.js';
import type { TrimStep } from './held-trims.js';
import { holdTrim, trimNow } from './held-trims.js';
import type { StreamRecord } from './stream-record.js';
import { activeStreamAt, padded, tailOf } from './stream-record.js';

export function streamOf(store: KeyValues, { path, id }: WorkItem): StreamRecord {
  const stream = activeStreamAt(store, path);
  assert(stream?.id === id, 'a work item is removed with its stream');
  return stream;
}

/** Replaces the work item of a stream, or removes it if it has reached the tail and is not leased. */
export function acknowledge(step: TrimStep, group: Group, before: WorkItem, after: WorkItem): void {
  const { store } = step;
  const stream = streamOf(store, before);
  const { position, fence, mark } = after;
  const isDone = position >= stream.tail && fence === undefined;
  const next =
    mark !== undefined && position >= mark[0]
      ? { ...after, sinceMs: mark[1], mark: undefined }
      : after;
  replaceItem(store, group, before, isDone ? undefined : next);
  if (position > before.position) trimAcknowledged(step, before.path, stream);
}

export function trimAcknowledged(step: TrimStep, path: string, stream: StreamRecord): void {
  const { store } = step;
  const groups = groupsCovering(store, path);
  if (!groups.some(({ trim }) => trim) || !groups.every((group) => hasScanned(group, path))) return;
  const start = groups
    .map((group) => itemAt(store, group, padded(stream.id)) ?? tailOf(stream))
    .reduce((lowest, point) => (point.position < lowest.position ? point : lowest));
  if (start.position > stream.start && !holdTrim(step, path, stream, start))
    trimNow(step, path, stream, start);
}
