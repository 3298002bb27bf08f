/** The messages of loglog.proto by name. The build generates their types into messages.d.ts. */
import { loglogSchema } from './generated.js';
import type { Messages } from './messages.js';
import type { Sparse, WireMessage } from './wire.js';
import { malformed, Schema } from './wire.js';

export const schema = new Schema(loglogSchema, 'loglog.v1');

export function message<Name extends keyof Messages>(name: Name): WireMessage<Messages[Name]> {
  return schema.message<Messages[Name]>(name);
}

type WithOptional<Shape, Field extends keyof Shape> = Omit<Shape, Field> &
  Partial<Pick<Shape, Field>>;

/** Omits those of the `optional` fields that are empty strings, which is how proto3 decodes a missing one. */
export function withoutEmpty<Shape extends object, Field extends keyof Shape>(
  fields: Shape,
  optional: readonly Field[],
): WithOptional<Shape, Field> {
  const kept: Partial<Shape> = {};
  for (const name of Object.keys(fields) as Field[]) {
    if (fields[name] !== '' || !optional.includes(name)) kept[name] = fields[name];
  }
  return kept as WithOptional<Shape, Field>;
}

/** A message that is decoded `withoutEmpty`. */
export function messageWithOptional<
  Name extends keyof Messages,
  Field extends keyof Messages[Name],
>(
  name: Name,
  optional: readonly Field[],
): {
  readonly encode: (fields: Sparse<Messages[Name]>) => Buffer;
  readonly decode: (bytes: Buffer) => WithOptional<Messages[Name], Field>;
} {
  const { encode, decode } = message(name);
  return { encode, decode: (bytes) => withoutEmpty(decode(bytes), optional) };
}

type Chosen<Oneof> = {
  [Type in keyof Oneof]-?: { readonly type: Type } & NonNullable<Oneof[Type]>;
}[keyof Oneof];

/** The submessage that is set in a oneof, with the name of its field as `type`. */
export function chosen<Oneof extends object>(oneof: Oneof, what: string): Chosen<Oneof> {
  const [entry] = Object.entries(oneof);
  if (entry === undefined) throw malformed(`${what} is missing or unknown`);
  const [type, fields] = entry;
  return { type, ...fields } as Chosen<Oneof>;
}
