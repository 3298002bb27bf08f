/**
 * Converts between the messages of protobufjs and plain objects whose integers are checked numbers. The library's own
 * conversion allocates several objects for each 64-bit field, and would wrap or round an integer that is out of range.
 */
import type { Long, Reader, Writer } from 'protobufjs/light.js';
import protobuf from 'protobufjs/light.js';
import { assert, LogLogError } from './errors.js';

/** The fields of a message type, in the order of the keys of a decoded message. */
export interface Layout {
  readonly type: protobuf.Type;
  readonly fields: readonly Field[];
  /** By name, the fields that hold integers, or messages with such fields. */
  readonly checked: ReadonlyMap<string, Field>;
}

interface Field {
  readonly name: string;
  readonly path: string;
  /** The largest value of an integer field; 0 for other fields. */
  readonly max: number;
  readonly inside: Layout | undefined;
  readonly isRepeated: boolean;
  /** The value of a missing field. Undefined leaves it out. */
  readonly missing: unknown;
}

type Fields = Record<string, unknown>;

const integerMaxima = new Map([
  ['uint32', 2 ** 32 - 1],
  ['fixed32', 2 ** 32 - 1],
  ['uint64', Number.MAX_SAFE_INTEGER],
]);

const noBytes: Buffer = Buffer.alloc(0);

export function layoutOf(type: protobuf.Type, typePath: string): Layout {
  const rankOf = ({ repeated, partOf }: protobuf.Field): number => (repeated ? 0 : partOf ? 2 : 1);
  const ordered = type.fieldsArray.toSorted((a, b) => rankOf(a) - rankOf(b) || a.id - b.id);
  const fields = ordered.map((field): Field => {
    const { name, resolvedType, repeated: isRepeated } = field;
    const path = `${typePath}.${name}`;
    assert(!field.map && (!field.long || field.type === 'uint64'), `${path} has a supported type`);
    const inside = resolvedType instanceof protobuf.Type ? layoutOf(resolvedType, path) : undefined;
    const max = integerMaxima.get(field.type) ?? 0;
    return { name, path, max, inside, isRepeated, missing: missingValueOf(field) };
  });
  const checked = fields.filter(({ max, inside }) => max > 0 || (inside?.checked.size ?? 0) > 0);
  return { type, fields, checked: new Map(checked.map((field) => [field.name, field])) };
}

function missingValueOf({ partOf, long, bytes, typeDefault }: protobuf.Field): unknown {
  if (partOf) return undefined;
  return long ? 0 : bytes ? noBytes : typeDefault;
}

/** Throws INVALID_ARGUMENT for an integer that is out of range. Returns the writer. */
export function writeFields(layout: Layout, fields: object, writer: Writer = newWriter()): Writer {
  checkIntegers(layout, fields as Fields);
  return layout.type.encode(fields, writer);
}

/** Reads the rest of a `NumberReader`. Throws INVALID_ARGUMENT if they are malformed. */
export function readFields(layout: Layout, reader: Reader): object {
  let message: object;
  try {
    message = layout.type.decode(reader);
  } catch (cause) {
    const reason = `message cannot be decoded as ${layout.type.name}`;
    throw new LogLogError('INVALID_ARGUMENT', reason, { cause });
  }
  return plainOf(layout, message as Fields);
}

function plainOf({ fields }: Layout, message: Fields): Fields {
  const plain: Fields = {};
  for (const field of fields) {
    const { name } = field;
    const value = Object.hasOwn(message, name) ? message[name] : undefined;
    if (field.isRepeated)
      plain[name] = ((value ?? []) as unknown[]).map((item) => plainValueOf(field, item));
    else if (value !== undefined) plain[name] = plainValueOf(field, value);
    else if (field.missing !== undefined) plain[name] = field.missing;
  }
  return plain;
}

function plainValueOf(field: Field, value: unknown): unknown {
  if (field.inside !== undefined) return plainOf(field.inside, value as Fields);
  if (field.max > 0 && (value as number) > field.max) throw outOfRange(field, value);
  return value;
}

/** Iterates over the message rather than the layout, in which most fields may be absent alternatives. */
function checkIntegers({ checked }: Layout, message: Fields): void {
  for (const name in message) {
    const field = checked.get(name);
    const value = message[name];
    if (field === undefined || value === undefined || value === null) continue;
    if (Array.isArray(value)) for (const item of value) checkValue(field, item);
    else checkValue(field, value);
  }
}

function checkValue(field: Field, value: unknown): void {
  if (field.inside !== undefined) return checkIntegers(field.inside, value as Fields);
  const isValid =
    Number.isSafeInteger(value) && (value as number) >= 0 && (value as number) <= field.max;
  if (!isValid) throw outOfRange(field, value);
}

function outOfRange({ path, max }: Field, value: unknown): LogLogError {
  const reason = `${path} must be an integer from 0 to ${max}, got ${String(value)}`;
  return new LogLogError('INVALID_ARGUMENT', reason);
}

/** A varint has at most ten bytes of seven bits. */
const varintScaleMax = 2 ** 63;

/** Returns 64-bit integers as numbers, which are exact up to 2^53. */
export class NumberReader extends protobuf.BufferReader {
  override uint64(): Long {
    let value = 0;
    for (let scale = 1; scale <= varintScaleMax && this.pos < this.len; scale *= 0x80) {
      const byte = this.buf[this.pos++] ?? 0;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value as unknown as Long;
    }
    throw new RangeError('invalid varint');
  }
}

class NumberWriter extends protobuf.BufferWriter {
  override uint64(value: number): Writer {
    return value < 2 ** 32 ? this.uint32(value) : super.uint64(value);
  }
}

export function newWriter(): Writer {
  return new NumberWriter();
}
