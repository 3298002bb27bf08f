/**
 * Several creates, or several calls of `appendAll`, in one relayed call. Each remains a command with a result of its own.
 * They share the cost of the call, and its ticket.
 */
import { LogLogError } from '../../proto/errors.js';
import type { Operation, RequestOf } from '../service/operations.js';
import type { Frame } from './relay-frames.js';

export const groupTag = 'writeGroup';

/** Every command of a group stores the results of the earlier ones again (state/sessions.ts). */
export const groupedWritesMax = 32;

/** An upper bound of the JSON of an item, without its path. */
const itemBytes = 150;

interface Group {
  readonly name: string;
  /** The requests without their `bytes`, which follow each other in those of the group. */
  readonly writes: readonly (readonly [fields: object, length: number])[];
  readonly bytes: Buffer;
}

/** The size of a write, or Infinity if its operation is always sent alone. */
export function groupedBytes(name: Operation, request: object): number {
  if (name === 'create') return (request as RequestOf<'create'>).bytes.length;
  if (name !== 'appendAll') return Infinity;
  const { items, bytes } = request as RequestOf<'appendAll'>;
  return items.reduce((sum, { path }) => sum + itemBytes + Buffer.byteLength(path), bytes.length);
}

/** All frames have the same tag. */
export function groupOf(frames: readonly Frame[]): Group {
  const parts = frames.map(({ value }) => value as { readonly bytes: Buffer });
  return {
    name: frames[0]?.tag ?? '',
    writes: parts.map(({ bytes, ...fields }) => [fields, bytes.length]),
    bytes: Buffer.concat(parts.map(({ bytes }) => bytes)),
  };
}

/** Throws BAD_FRAMING. */
export function writesIn(value: object): Frame[] {
  const { name, writes, bytes } = value as Group;
  const isValid =
    (name === 'create' || name === 'appendAll') &&
    Array.isArray(writes) &&
    writes.length <= groupedWritesMax &&
    writes.every((each) => Array.isArray(each) && Number.isSafeInteger(each[1]) && each[1] >= 0) &&
    (value as Group).writes.reduce((sum, [, length]) => sum + length, 0) === bytes.length;
  if (!isValid) throw new LogLogError('BAD_FRAMING', 'a relayed group of writes is malformed');
  let end = 0;
  return (value as Group).writes.map(([fields, length]) => ({
    tag: name,
    value: { ...fields, bytes: bytes.subarray(end, (end += length)) },
  }));
}
