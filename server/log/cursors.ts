/** Named cursors: how far consumers have read. A `cursor` batch saves or removes one. */
import { checkEntries, encodeEntries } from '../../proto/entries.js';
import { assert } from '../../proto/errors.js';
import { entryLengthBytes } from '../../proto/limits.js';
import { isProtected } from '../../proto/protective-cursors.js';
import { asCount, asList, asText } from '../disk/json-file.js';

/** Offsets by name, in the order in which the names came into the log. */
export type Cursors = ReadonlyMap<string, number>;

export { isProtected, machineCursors, referenceCursors } from '../../proto/protective-cursors.js';

/**
 * Says which consumer may move a cursor. It lasts until a batch saves the cursor without it. A cursor with a checkpoint
 * always has one, which permits nothing if its epoch is 0. Its session is then 0 after a release, or else that of the holder
 * that has to obey an operator's move.
 */
export interface Hold {
  /** The offset of the batch that began the hold. */
  readonly epoch: number;
  readonly session: number;
  readonly leaseMs: number;
  /** The earlier holders in a row that have ended at the cursor's offset without a release. */
  readonly crashes?: number;
  readonly hasCheckpoint?: boolean;
  /** Where an operator has moved the cursor. It moves forward only once the holder has moved its checkpoint. */
  readonly movedTo?: number;
}

/** By the name of the cursor. */
export type Holds = ReadonlyMap<string, Hold>;

/** The name, followed by the offset and the hold in decimal digits. Without an offset, the cursor is removed. */
export function cursorBody(name: string, offset: number | undefined, hold?: Hold): Buffer {
  const numbers = offset === undefined ? [] : [offset, ...numbersOf(hold)];
  return encodeEntries([name, ...numbers].map((value) => Buffer.from(String(value))));
}

/** The cursors after a batch with this body. */
export function withCursor(before: Cursors, body: Buffer): Cursors {
  const [name, offset] = recordIn(body);
  return withValue(before, name, offset);
}

/** The holds after a batch with this body. */
export function withHold(before: Holds, body: Buffer): Holds {
  const [name, , ...numbers] = recordIn(body);
  return withValue(before, name, holdOf(numbers));
}

/** Only leaders write such batches. */
function recordIn(body: Buffer): [name: string, ...numbers: number[]] {
  const entries = checkEntries(body);
  assert(
    entries.ok && [1, 2, 5, 7, 8].includes(entries.count),
    'a cursor has a name, and perhaps an offset and a hold',
  );
  const texts: string[] = [];
  for (let at = 0; at < body.length;) {
    const from = at + entryLengthBytes;
    at = from + body.readUInt32LE(at);
    texts.push(body.toString('utf8', from, at));
  }
  const [name = '', ...digits] = texts;
  return [name, ...digits.map(Number)];
}

function withValue<Value>(
  before: ReadonlyMap<string, Value>,
  name: string,
  value: Value | undefined,
): ReadonlyMap<string, Value> {
  const after = new Map(before);
  if (value === undefined) after.delete(name);
  else after.set(name, value);
  return after;
}

function numbersOf(hold: Hold | undefined): number[] {
  if (hold === undefined) return [];
  const { epoch, session, leaseMs, crashes = 0, hasCheckpoint = false, movedTo } = hold;
  const more = crashes > 0 || hasCheckpoint ? [crashes, Number(hasCheckpoint)] : [];
  return [epoch, session, leaseMs, ...more, ...(movedTo === undefined ? [] : [movedTo])];
}

function holdOf(numbers: readonly number[]): Hold | undefined {
  const [epoch, session, leaseMs, crashes = 0, flag = 0, movedTo] = numbers;
  if (epoch === undefined || session === undefined || leaseMs === undefined) return undefined;
  const more = { ...(crashes > 0 && { crashes }), ...(flag > 0 && { hasCheckpoint: true }) };
  return { epoch, session, leaseMs, ...more, ...(movedTo !== undefined && { movedTo }) };
}

export function cursorsFromJson(value: unknown): Cursors {
  return new Map(
    asList(value, "the log's cursors").map((cursor) => {
      const [name, offset] = asList(cursor, 'a cursor');
      return [asText(name, "a cursor's name"), asCount(offset, "a cursor's offset")];
    }),
  );
}

export function holdsToJson(holds: Holds): unknown {
  return [...holds].map(([name, hold]) => [name, ...numbersOf(hold)]);
}

export function holdsFromJson(value: unknown): Holds {
  return new Map(
    asList(value, "the log's holds").map((fields) => {
      const [name, ...rest] = asList(fields, 'a hold');
      const count = (index: number): number => asCount(rest[index], 'a number of a hold');
      const hold = holdOf(Array.from({ length: Math.max(3, rest.length) }, (_, i) => count(i)));
      assert(hold !== undefined, 'a hold has three numbers');
      return [asText(name, "a hold's cursor"), hold];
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
