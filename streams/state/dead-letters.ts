/** A dead letter is a parked cursor with a copy of one append, so its stream can continue, and be trimmed or deleted. */
import type { KeyValues } from '../../machine/key-value-store.js';
import { rawOf } from '../../machine/key-value-store.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import type { Cursor } from './group-cursors.js';
import { addToTally, keyOf, replaceCursor, tallyOf } from './group-cursors.js';
import type { Group } from './groups.js';
import { dataPrefix } from './stream-record.js';

export const letterBytesMax = 2 ** 20;

/** Per group and log. */
export const lettersMax = 10_000;
const totalBytesMax = 64 * 2 ** 20;

/** Without it, data could be mistaken for an extent when it is removed. */
const marker = Buffer.of(0);

const dataKey = (group: Group, cursor: Cursor): string =>
  `${dataPrefix(group.id)}d/${keyOf(cursor)}`;

/** `parked` is the cursor of the stream at the failed append. False if the letter would exceed a limit. */
export function addLetter(
  store: KeyValues,
  group: Group,
  parked: Cursor,
  contentType: string,
  bytes: Buffer,
): boolean {
  const { letters, letterBytes } = tallyOf(store, group);
  if (
    bytes.length > letterBytesMax ||
    letters >= lettersMax ||
    letterBytes + bytes.length > totalBytesMax
  )
    return false;
  const letter = { contentType, end: parked.position + bytes.length };
  const cursor: Cursor = { ...parked, mark: undefined, singleUntil: undefined, letter };
  replaceCursor(store, group, undefined, cursor);
  rawOf(store).adopt(dataKey(group, cursor), ownedCopy(Buffer.concat([marker, bytes])));
  addToTally(store, group, { letters: 1, letterBytes: bytes.length });
  return true;
}

export function letterData(store: KeyValues, group: Group, cursor: Cursor): Buffer {
  return (store.get<Buffer>(dataKey(group, cursor)) ?? marker).subarray(marker.length);
}

export function removeLetter(store: KeyValues, group: Group, cursor: Cursor): void {
  addToTally(store, group, { letters: -1, letterBytes: -letterData(store, group, cursor).length });
  store.delete(dataKey(group, cursor));
  replaceCursor(store, group, cursor, undefined);
}
