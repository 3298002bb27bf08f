/** A dead letter is a parked work item with a copy of one append, so its stream can continue, and be trimmed or deleted. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import type { Letter, WorkItem } from './work-items.js';
import { addToTally, keyOf, replaceItem, tallyOf } from './work-items.js';
import type { Group } from './groups.js';
import type { Removal } from './removal.js';
import { issuedOffset } from './stream-offsets.js';
import type { StreamRecord } from './stream-record.js';
import { dataPrefix } from './stream-record.js';

export const letterBytesMax = 2 ** 20;

/** Limits on the dead letters of one group in one log. */
export const lettersMax = 10_000;
const totalBytesMax = 64 * 2 ** 20;

/** Precedes the data of a dead letter, which could otherwise be mistaken for an extent when it is removed. */
const marker = Buffer.of(0);

const dataKey = (group: Group, item: WorkItem): string => `${dataPrefix(group.id)}d/${keyOf(item)}`;

/** `parked` is the work item of the stream at the failed append. False if the letter would exceed a limit. */
export function addLetter(
  { store, stamps }: Removal,
  group: Group,
  parked: WorkItem,
  stream: StreamRecord,
  bytes: Buffer,
): boolean {
  const { letters, letterBytes } = tallyOf(store, group);
  if (
    bytes.length > letterBytesMax ||
    letters >= lettersMax ||
    letterBytes + bytes.length > totalBytesMax
  )
    return false;
  const end = { position: parked.position + bytes.length, check: parked.failure?.check };
  const data = rawOf(store);
  const letter: Letter = {
    contentType: stream.contentType,
    end: end.position,
    offsets: stamps && [issuedOffset(data, stream, parked), issuedOffset(data, stream, end)],
    timeMs: parked.failure?.timeMs,
  };
  const item: WorkItem = { ...parked, mark: undefined, singleUntil: undefined, letter };
  replaceItem(store, group, undefined, item);
  rawOf(store).adopt(dataKey(group, item), ownedCopy(Buffer.concat([marker, bytes])));
  addToTally(store, group, { letters: 1, letterBytes: bytes.length });
  return true;
}

export function letterData(store: KeyValues, group: Group, item: WorkItem): Buffer {
  return (store.get<Buffer>(dataKey(group, item)) ?? marker).subarray(marker.length);
}

export function removeLetter(store: KeyValues, group: Group, item: WorkItem): void {
  addToTally(store, group, { letters: -1, letterBytes: -letterData(store, group, item).length });
  store.delete(dataKey(group, item));
  replaceItem(store, group, item, undefined);
}
