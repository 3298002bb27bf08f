/**
 * The stored format. An append is a version byte and one or more frames. A frame is one message:
 *
 * | bytes | content                               |
 * | ----- | ------------------------------------- |
 * | 4     | length of the JSON text, big-endian   |
 * | 4     | length of the binary data, big-endian |
 * | …     | JSON text in UTF-8                    |
 * | …     | binary data                           |
 *
 * In the JSON text, the string U+0000 `START,END` stands for that range of the binary data. Any other string value that
 * begins with U+0000 is stored with a second one in front. The field `types` describes the values that JSON
 * lacks; see typed-values.ts. Readers ignore unknown message types and fields.
 */
import { types } from 'node:util';
import { excessFactor, farExceeds } from '../../common/json-length.js';
import { LogLogError } from '../../proto/errors.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import type { Message } from './messages.js';
import type { TypeTree } from './typed-values.js';
import { leafOf, restoreTypes } from './typed-values.js';

const formatVersion = 1;
const headerBytes = 8;
const marker = '\0';

export const messageBytesMax = 8 * 2 ** 20;

/** Keeps the recursion of every reader within its stack, and ends that of a circular value. */
const depthMax = 200;

/** What the JSON values of a message cannot hold. */
interface Attachments {
  readonly parts: Uint8Array[];
  bytes: number;
}

/** Collects the types of the values in one array or object. */
interface Container {
  types?: TypeTree;
}

/** Throws INVALID_ARGUMENT or ENTRY_TOO_LARGE. */
export function encodeFrame(message: object): Buffer {
  const attachments: Attachments = { parts: [], bytes: 0 };
  const text = textOf(message, attachments);
  const textBytes = Buffer.byteLength(text);
  const length = headerBytes + textBytes + attachments.bytes;
  if (length > messageBytesMax) throw tooLarge(`${length} bytes`);
  const frame = Buffer.allocUnsafeSlow(length);
  frame.writeUInt32BE(textBytes, 0);
  frame.writeUInt32BE(attachments.bytes, 4);
  let at = headerBytes + frame.write(text, headerBytes);
  for (const part of attachments.parts) {
    frame.set(part, at);
    at += part.length;
  }
  return frame;
}

function textOf(message: object, attachments: Attachments): string {
  try {
    if (!farExceeds(message, messageBytesMax)) {
      const root: Container = {};
      const copy = detachedMembers(message, root, attachments, 0);
      return JSON.stringify(root.types === undefined ? copy : { ...copy, types: root.types });
    }
  } catch (error) {
    const reason = error instanceof Error ? error.message : 'toJSON or a getter threw';
    const problem = `the Socket.IO packet cannot be encoded: ${reason}; use JSON values and binary data`;
    throw new LogLogError('INVALID_ARGUMENT', problem, { cause: error });
  }
  throw tooLarge(`over ${excessFactor * messageBytesMax} bytes`);
}

function tooLarge(size: string): LogLogError {
  const problem = `the Socket.IO packet has ${size}, and the limit is ${messageBytesMax}; split it`;
  return new LogLogError('ENTRY_TOO_LARGE', problem, { limit: messageBytesMax });
}

/** The binary values of the result are copies. */
export function decodeFrame(frame: Buffer): Message {
  const textEnd = headerBytes + frame.readUInt32BE(0);
  const text = frame.toString('utf8', headerBytes, textEnd);
  const binary = frame.subarray(textEnd);
  // A reviver makes parsing several times slower.
  const reviver = text.includes('"\\u0000')
    ? (_: string, value: unknown): unknown => attached(value, binary)
    : undefined;
  const message = JSON.parse(text, reviver) as (Message & Container) | null;
  if (typeof message?.from !== 'string' || typeof message.seq !== 'number')
    throw malformed('a message has no sender');
  if (message.types === undefined) return message;
  const { types: tree, ...fields } = message;
  return restoreTypes(fields, tree) as Message;
}

export function encodeAppend(frames: readonly Buffer[]): Buffer {
  return Buffer.concat([Buffer.of(formatVersion), ...frames]);
}

/** The frames are views of `append`. */
export function framesIn(append: Buffer): Buffer[] {
  if (append[0] !== formatVersion) {
    const problem = `Socket.IO messages have format ${append[0]}, and this release reads ${formatVersion}; upgrade LogLog in this application`;
    throw new LogLogError('FORMAT_UNKNOWN', problem);
  }
  const frames: Buffer[] = [];
  for (let start = 1; start < append.length;) {
    if (start + headerBytes > append.length) throw malformed('a header is incomplete');
    const end = start + headerBytes + append.readUInt32BE(start) + append.readUInt32BE(start + 4);
    if (end > append.length) throw malformed('a message is incomplete');
    frames.push(append.subarray(start, end));
    start = end;
  }
  return frames;
}

/** A copy for `JSON.stringify`. A replacer would see a Buffer only after its costly `toJSON`. */
function detachedMembers(
  value: object,
  container: Container,
  attachments: Attachments,
  depth: number,
): object {
  if (depth >= depthMax) throw new Error(`it is circular, or has more than ${depthMax} levels`);
  const detached = (given: unknown, key: string | number): unknown => {
    const json = jsonValueOf(given, key);
    addType(container, key, leafOf(given, json));
    if (typeof json === 'string') return json.startsWith(marker) ? marker + json : json;
    if (typeof json !== 'object' || json === null) return json;
    const bytes = bytesOf(json);
    if (bytes !== undefined) {
      attachments.parts.push(bytes);
      return `${marker}${attachments.bytes},${(attachments.bytes += bytes.length)}`;
    }
    const inner: Container = {};
    const copy = detachedMembers(json, inner, attachments, depth + 1);
    addType(container, key, inner.types);
    return copy;
  };
  if (Array.isArray(value)) return value.map(detached);
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, detached(each, key)]));
}

function addType(
  container: Container,
  key: string | number,
  type: TypeTree[string] | undefined,
): void {
  // Without a prototype, `__proto__` is an ordinary key.
  if (type !== undefined) (container.types ??= Object.create(null) as TypeTree)[key] = type;
}

function jsonValueOf(value: unknown, key: string | number): unknown {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  if ('toJSON' in value && typeof value.toJSON === 'function') return value.toJSON(String(key));
  return types.isBoxedPrimitive(value) ? value.valueOf() : value;
}

function bytesOf(value: object): Uint8Array | undefined {
  if (ArrayBuffer.isView(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  if (value instanceof Blob) throw new Error('it contains a Blob');
  return types.isAnyArrayBuffer(value) ? new Uint8Array(value) : undefined;
}

function attached(value: unknown, binary: Buffer): unknown {
  if (typeof value !== 'string' || !value.startsWith(marker)) return value;
  if (value[1] === marker) return value.slice(1);
  const [start = NaN, end = NaN] = value.slice(1).split(',').map(Number);
  if (start >= 0 && start <= end && end <= binary.length)
    return ownedCopy(binary.subarray(start, end));
  throw malformed('a binary range is invalid');
}

function malformed(reason: string): LogLogError {
  return new LogLogError(
    'BAD_FRAMING',
    `malformed Socket.IO data: ${reason}; only the adapter may append to its stream`,
  );
}
