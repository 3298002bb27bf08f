/**
 * Small files of JSON: one line `loglog <kind> <version> <checksum>`, then the JSON. The checksum
 * is the CRC-32/ISO-HDLC, in 8 hexadecimal digits, of `<kind> <version>\n` and the JSON. That line
 * is the same in every version, so it is verified before the version is believed.
 */
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from './disk.js';
import { DiskError } from './disk.js';

export interface EnvelopeFormat {
  /** What the file is; one word. */
  readonly kind: string;
  readonly version: number;
  /** Marks the values that releases which know only `version` must refuse. */
  readonly laterVersion?: number;
}

const headLine = /^loglog ([a-z-]+) ([0-9]+) ([0-9a-f]{8})\n/;
const headLineBytesMax = 128;

/** Items of a long list that are encoded at a time. */
const pieceItemsMax = 64;

export function encodeEnvelope(format: EnvelopeFormat, value: unknown): Buffer {
  return Buffer.concat(withHead(format, [Buffer.from(`${JSON.stringify(value)}\n`)]));
}

/**
 * The same bytes in pieces. `pause` is awaited between them: the JSON of a large value takes so long that
 * a leader would lose its followers.
 */
export async function encodeInPieces(
  format: EnvelopeFormat,
  value: unknown,
  pause: () => Promise<void>,
): Promise<readonly Buffer[]> {
  const pieces: Buffer[] = [];
  for (const text of jsonPieces(value)) {
    pieces.push(Buffer.from(text));
    await pause();
  }
  return withHead(format, [...pieces, Buffer.from('\n')]);
}

/** Splits the lists in an object, and in the objects in it. */
function* jsonPieces(value: unknown): Generator<string, void> {
  if (Array.isArray(value) && value.length > pieceItemsMax) {
    for (let at = 0; at < value.length; at += pieceItemsMax) {
      const items = JSON.stringify(value.slice(at, at + pieceItemsMax)).slice(1, -1);
      yield `${at === 0 ? '[' : ','}${items}`;
    }
    yield ']';
  } else if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
    let separator = '{';
    for (const [name, field] of Object.entries(value)) {
      yield `${separator}${JSON.stringify(name)}:`;
      yield* jsonPieces(field);
      separator = ',';
    }
    yield separator === '{' ? '{}' : '}';
  } else {
    yield JSON.stringify(value);
  }
}

function withHead({ kind, version }: EnvelopeFormat, json: readonly Buffer[]): Buffer[] {
  const checksum = checksumOf(kind, String(version), json);
  return [Buffer.from(`loglog ${kind} ${version} ${checksum}\n`), ...json];
}

/** Throws DATA_CORRUPT or FORMAT_UNKNOWN, naming `path`. */
export function decodeEnvelope(format: EnvelopeFormat, bytes: Buffer, path: string): unknown {
  const head = headLine.exec(bytes.toString('latin1', 0, headLineBytesMax));
  const [line = '', kind = '', version = '', checksum] = head ?? [];
  const json = bytes.subarray(line.length);
  if (kind !== format.kind || checksum !== checksumOf(kind, version, [json])) {
    throw new LogLogError('DATA_CORRUPT', `${path}: the ${format.kind} file is corrupt`);
  }
  if (version !== String(format.version) && version !== String(format.laterVersion)) {
    throw new LogLogError('FORMAT_UNKNOWN', `${path}: unknown ${kind} format version ${version}`);
  }
  return JSON.parse(json.toString()) as unknown;
}

/** Undefined if there is no such file. */
export async function readEnvelope(
  disk: Disk,
  path: string,
  format: EnvelopeFormat,
): Promise<unknown> {
  const length = await disk.lengthOf(path);
  if (length === undefined) return undefined;
  const bytes = Buffer.alloc(length);
  const file = await disk.open(path, 'read');
  try {
    const bytesRead = await file.read(bytes, 0);
    return decodeEnvelope(format, bytes.subarray(0, bytesRead), path);
  } finally {
    await file.close();
  }
}

/**
 * Replaces a file, atomically and durably: after a crash there is the old file or the new one. The new
 * one is written under the name `unfinished` first, where an earlier crash may have left a file.
 */
export async function replaceFile(
  disk: Disk,
  directory: string,
  name: string,
  parts: readonly Buffer[],
  unfinished = `${name}.unfinished`,
): Promise<void> {
  const path = join(directory, unfinished);
  if ((await disk.lengthOf(path)) !== undefined) await disk.remove(path);
  const file = await disk.open(path, 'create');
  try {
    await file.write(parts, 0);
  } catch (error) {
    // The partial file would keep the last free space.
    if (error instanceof DiskError && error.noSpace) await disk.remove(path);
    throw error;
  } finally {
    await file.close();
  }
  await disk.rename(path, join(directory, name));
  await disk.syncDirectory(directory);
}

function checksumOf(kind: string, version: string, json: readonly Buffer[]): string {
  let checksum = crc32(`${kind} ${version}\n`);
  for (const piece of json) checksum = crc32(piece, checksum);
  return checksum.toString(16).padStart(8, '0');
}

// Checks of what was read from JSON. `what` names the value in the error, which is DATA_CORRUPT.

export function asFields(value: unknown, what: string): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) {
    throw malformed(what, 'an object');
  }
  return value as Readonly<Record<string, unknown>>;
}

export function asList(value: unknown, what: string): readonly unknown[] {
  if (!Array.isArray(value)) throw malformed(what, 'a list');
  return value;
}

export function asText(value: unknown, what: string): string {
  if (typeof value !== 'string') throw malformed(what, 'text');
  return value;
}

/** An offset, a term, a count: an integer from 0 to 2^53 - 1. */
export function asCount(value: unknown, what: string): number {
  if (!Number.isSafeInteger(value) || (value as number) < 0) throw malformed(what, 'a count');
  return value as number;
}

export function malformed(what: string, expected: string): LogLogError {
  return new LogLogError('DATA_CORRUPT', `${what} is not ${expected}`);
}
