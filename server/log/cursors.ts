/** Named cursors: how far consumers have read. A `cursor` batch saves or removes one. */
import { checkEntries, encodeEntries } from '../../proto/entries.js';
import { assert } from '../../proto/errors.js';
import { entryLengthBytes } from '../../proto/limits.js';
import { isProtected } from '../../proto/protective-cursors.js';
import { asCount, asList, asText } from '../disk/json-file.js';

/** Offsets by name, in the order in which the names came into the log. */
export type Cursors = ReadonlyMap<string, number>;

export { isProtected, machineCursors, referenceCursors } from '../../proto/protective-cursors.js';

/** Two entries: the name, and the offset in decimal digits. Without an offset, the cursor is removed. */
export function cursorBody(name: string, offset: number | undefined): Buffer {
  const digits = offset === undefined ? [] : [Buffer.from(String(offset))];
  return encodeEntries([Buffer.from(name), ...digits]);
}

/** The cursors after a batch with this body. Only leaders write such batches. */
export function withCursor(before: Cursors, body: Buffer): Cursors {
  const entries = checkEntries(body);
  assert(
    entries.ok && [1, 2].includes(entries.count),
    'a cursor has a name, and perhaps an offset',
  );
  const nameEnd = entryLengthBytes + body.readUInt32LE(0);
  const name = body.toString('utf8', entryLengthBytes, nameEnd);
  const cursors = new Map(before);
  if (entries.count === 1) cursors.delete(name);
  else cursors.set(name, Number(body.toString('latin1', nameEnd + entryLengthBytes)));
  return cursors;
}

export function cursorsFromJson(value: unknown): Cursors {
  return new Map(
    asList(value, "the log's cursors").map((cursor) => {
      const [name, offset] = asList(cursor, 'a cursor');
      return [asText(name, "a cursor's name"), asCount(offset, "a cursor's offset")];
    }),
  );
}

/** The cursors that retention considers. A consumer that has read every entry needs nothing of the log. */
export function holdingCursors(state: {
  readonly cursors: Cursors;
  readonly dataEnd: number;
}): (readonly [name: string, offset: number])[] {
  return [...state.cursors].filter(([name, offset]) => offset < state.dataEnd || isProtected(name));
}
