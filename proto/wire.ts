/** Protocol buffer messages as plain objects, as the .proto files describe them. */
import type { INamespace, Reader, Writer } from 'protobufjs/light.js';
import protobuf from 'protobufjs/light.js';
import { assert, LogLogError } from './errors.js';
import type { MessageParts } from './message-parts.js';
import { layoutOf, newWriter, NumberReader, readFields, writeFields } from './wire-fields.js';

/** Turns values into bytes and back. `decode` throws INVALID_ARGUMENT for anything malformed. */
export interface Codec<Value> {
  readonly encode: (value: Value) => Buffer;
  /** The same bytes, of which the tail is the value's own and no copy. */
  readonly encodeInParts?: (value: Value) => MessageParts;
  /** Byte fields of the result are views of `bytes`. */
  readonly decode: (bytes: Buffer) => Value;
}

/** What `encode` takes: a field that is left out or undefined has the default of its type. */
export type Sparse<Shape> = {
  readonly [Name in keyof Shape]?: SparseField<Shape[Name]> | undefined;
};
type SparseField<Value> = Value extends readonly (infer Item)[]
  ? readonly SparseField<Item>[]
  : Value extends Buffer
    ? Value
    : Sparse<Value>;

/**
 * A message with the fields of its .proto file in camelCase: 64-bit integers are numbers, bytes
 * are Buffers, a missing submessage is null, a missing `optional` field is absent, and every
 * other missing field has its default.
 */
export interface WireMessage<Shape> {
  readonly encode: (fields: Sparse<Shape>) => Buffer;
  readonly decode: (bytes: Buffer) => Shape;
}

export interface WireMessageInParts<Shape> extends WireMessage<Shape> {
  readonly encodeInParts: (fields: Sparse<Shape>) => MessageParts;
}

export interface Submessage {
  readonly field: string;
  readonly tag: number;
  /** Appends the field to the writer's bytes, and returns all of them. */
  encodeAfter(writer: Writer, fields: object): Buffer;
  /** Reads the rest of the reader's bytes. */
  decode(reader: Reader): object;
}

/** An enum of the .proto file: the values of these names count from 1. */
export class WireEnum<Name extends string> {
  readonly #names: readonly Name[];

  constructor(names: readonly Name[]) {
    this.#names = names;
  }

  encode(name: Name): number {
    return this.#names.indexOf(name) + 1;
  }

  /** Undefined for 0, and for what only a later version knows. */
  decode(value: number): Name | undefined {
    return this.#names[value - 1];
  }
}

/** The wire type of bytes: protobuf.dev/programming-guides/encoding. */
const lengthDelimited = 2;

export class Schema {
  readonly #root: protobuf.Root;
  readonly #package: string;

  /** `definition` is that of a .proto file, which declares `packageName`. */
  constructor(definition: INamespace, packageName: string) {
    this.#root = protobuf.Root.fromJSON(definition);
    this.#root.resolveAll();
    this.#package = packageName;
  }

  /** `Shape` must match the .proto file. `message` in schema.ts supplies the generated type. */
  message<Shape extends object>(name: string): WireMessage<Shape> {
    const layout = layoutOf(this.#root.lookupType(`${this.#package}.${name}`), name);
    return {
      encode: (fields) => finish(writeFields(layout, fields)),
      decode: (bytes) => readFields(layout, new NumberReader(bytes)) as Shape,
    };
  }

  /** The fields of a message that are submessages, each with the codec of its type. */
  submessages(name: string): Submessage[] {
    const { fieldsArray } = this.#root.lookupType(`${this.#package}.${name}`);
    return fieldsArray.flatMap(({ name: field, id, resolvedType: type }) => {
      if (!(type instanceof protobuf.Type)) return [];
      const layout = layoutOf(type, `${name}.${field}`);
      const tag = (id << 3) | lengthDelimited;
      return {
        field,
        tag,
        encodeAfter: (writer: Writer, fields: object): Buffer =>
          finish(writeFields(layout, fields, writer.uint32(tag).fork()).ldelim()),
        decode: (reader: Reader): object => readFields(layout, reader),
      };
    });
  }

  /** Like `message`, for a message whose last field is bytes, which are its tail. */
  messageInParts<Shape extends object>(name: string): WireMessageInParts<Shape> {
    const type = this.#root.lookupType(`${this.#package}.${name}`);
    const layout = layoutOf(type, name);
    const last = type.fieldsArray.at(-1);
    assert(last?.type === 'bytes', `${name} ends with bytes`);
    const tag = (last.id << 3) | lengthDelimited;
    return {
      ...this.message<Shape>(name),
      encodeInParts(fields) {
        const { [last.name]: tail, ...others } = fields as Readonly<Record<string, unknown>>;
        assert(Buffer.isBuffer(tail), `${name}.${last.name} is set`);
        return [finish(writeFields(layout, others).uint32(tag).uint32(tail.length)), tail];
      },
    };
  }

  /** Encodes a message that has only this field, a submessage whose last field is bytes. */
  submessageInParts<Shape, Field extends keyof Shape & string>(
    name: string,
    field: Field,
  ): (fields: Sparse<NonNullable<Shape[Field]>>) => MessageParts {
    const found = this.#root.lookupType(`${this.#package}.${name}`).fields[field];
    assert(found !== undefined, `${name} has the field ${field}`);
    const { id, type } = found;
    const { encodeInParts } = this.messageInParts<NonNullable<Shape[Field]>>(type);
    const tag = (id << 3) | lengthDelimited;
    return (fields) => {
      const [head, tail] = encodeInParts(fields);
      const prefix = newWriter()
        .uint32(tag)
        .uint32(head.length + tail.length);
      return [Buffer.concat([finish(prefix), head]), tail];
    };
  }
}

/** The writer's own buffer and not a copy: the writer is not used again. */
function finish(writer: Writer): Buffer {
  const bytes = writer.finish(true);
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

export function malformed(reason: string, cause?: unknown): LogLogError {
  return new LogLogError('INVALID_ARGUMENT', reason, { cause });
}

/** A submessage that must be present. */
export function required<Value>(value: Value | null, name: string): Value {
  if (value === null) throw malformed(`${name} is missing`);
  return value;
}

/** Throws unless `hex` has the digits of exactly `byteCount` bytes. */
export function hexToBytes(hex: string, byteCount: number, name: string): Buffer {
  const bytes = Buffer.from(hex, 'hex');
  if (bytes.length !== byteCount || hex.length !== 2 * byteCount) {
    throw malformed(`${name} must be ${2 * byteCount} hexadecimal digits, got "${hex}"`);
  }
  return bytes;
}

export function bytesToHex(bytes: Buffer, byteCount: number, name: string): string {
  return checkLength(bytes, byteCount, name).toString('hex');
}

export function checkLength(bytes: Buffer, byteCount: number, name: string): Buffer {
  if (bytes.length !== byteCount) {
    throw malformed(`${name} must have ${byteCount} bytes, got ${bytes.length}`);
  }
  return bytes;
}
