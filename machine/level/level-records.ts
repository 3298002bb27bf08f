/** The encoding of a store's head and values in LevelDB (docs/internals/format.md), and their checksums. */
import { crc32 } from 'node:zlib';
import { bodyChecksum } from '../../proto/checksum.js';
import { LogLogError } from '../../proto/errors.js';
import { StoreDamaged } from '../failures.js';
import type { StoredValue } from '../store/state-disk.js';
import type { StateMetadata } from '../store/state-store.js';
import { otherOwnerError } from '../store/store-owner.js';
import type { ValueLocation } from './value-files.js';

/** The key of the head sorts before those of the state. */
export const headKey = 'head';
export const keyPrefix = 'k:';
export const markerPrefix = 'batch:';

/**
 * Formats of the head. Version 0.1.0 ignores the version of the state, so it must not open one that was upgraded, and
 * releases before 0.4.0 must not open one with value files.
 */
export const formats = { initial: 1, upgraded: 2, valueFiles: 3 } as const;

export interface Head {
  readonly format: number;
  readonly owner: string;
  readonly applied: number;
  /** Absent if version 0.1.0 wrote the head. */
  readonly metadata?: StateMetadata;
  /** The sum of the checksums of all values, modulo 2^32. Absent if a release before 0.4.0 wrote the head. */
  readonly sum?: number;
}

export function encodeHead(head: Head): Buffer {
  return Buffer.from(JSON.stringify({ ...head, checksum: crc32(JSON.stringify(head)) }));
}

/** Throws StoreDamaged, FORMAT_UNKNOWN, and WRONG_CLUSTER for the state of another owner. */
export function decodeHead(bytes: Buffer, owner: string, directory: string): Head {
  const { checksum, ...head } = parsed(bytes);
  const isChecked = checksum !== undefined || head.sum !== undefined;
  if (isChecked && checksum !== crc32(JSON.stringify(head)))
    throw new StoreDamaged('its head does not match its checksum');
  if (!Object.values<number>(formats).includes(head.format)) {
    const message = `state in ${directory} has the unknown format ${head.format}; run a later version`;
    throw new LogLogError('FORMAT_UNKNOWN', message);
  }
  if (head.owner !== owner) throw otherOwnerError(`state in ${directory}`, head.owner, owner);
  return head;
}

function parsed(bytes: Buffer): Head & { readonly checksum?: number } {
  try {
    return Object(JSON.parse(bytes.toString())) as Head;
  } catch {
    throw new StoreDamaged('its head is not valid JSON');
  }
}

/** The bits of a record's first byte. */
const jsonBit = 1;
const fileBit = 2;

const jsonType = String.fromCharCode(jsonBit);

const locatedBytes = 19;

/** A value as LevelDB has it: the bytes themselves, or where they are and what they must hash to. */
export type ValueRecord = { readonly isJson: boolean; readonly checksum: number } & (
  { readonly bytes: Buffer } | { readonly location: ValueLocation }
);

/** Covers the key and the type, so that a value under a damaged key does not pass. */
export function checksumOf(key: string, isJson: boolean, value: StoredValue): number {
  const checksum = typeof value === 'string' ? crc32(value) : bodyChecksum(value);
  return crc32(key, (checksum ^ Number(isJson)) >>> 0);
}

/** JSON stays text, which LevelDB's binding encodes without a buffer. */
export function encodeInline(value: StoredValue): StoredValue {
  if (typeof value === 'string') return jsonType + value;
  const record = Buffer.allocUnsafe(1 + value.length);
  record[0] = 0;
  record.set(value, 1);
  return record;
}

export function encodeLocated(isJson: boolean, checksum: number, location: ValueLocation): Buffer {
  const record = Buffer.allocUnsafe(locatedBytes);
  record[0] = fileBit | (isJson ? jsonBit : 0);
  record.writeUIntLE(location.file, 1, 6);
  record.writeUInt32LE(location.position, 7);
  record.writeUInt32LE(location.length, 11);
  record.writeUInt32LE(checksum, 15);
  return record;
}

/** Throws StoreDamaged. The checksum of inline bytes is computed, and the caller must compare it. */
export function decodeRecord(key: string, record: Buffer): ValueRecord {
  const kind = record[0] ?? Infinity;
  const isJson = (kind & jsonBit) !== 0;
  if (kind < fileBit) {
    const bytes = record.subarray(1);
    return { isJson, checksum: checksumOf(key, isJson, bytes), bytes };
  }
  if (kind > (fileBit | jsonBit) || record.length !== locatedBytes)
    throw new StoreDamaged('a value has an unknown encoding');
  const location = {
    file: record.readUIntLE(1, 6),
    position: record.readUInt32LE(7),
    length: record.readUInt32LE(11),
  };
  return { isJson, checksum: record.readUInt32LE(15), location };
}
