/**
 * The encoding of LevelDB's manifest and write-ahead logs. Both are sequences of records (its doc/log_format.md). A record
 * of the manifest adds and removes tables, and one of a write-ahead log is a batch.
 */
import { StoreDamaged } from '../failures.js';
import { maskedChecksum, Scanner } from './level-blocks.js';

const blockBytes = 32_768;
const headerBytes = 7;
const fragments = { full: 1, first: 2, middle: 3, last: 4 } as const;

const tags = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactionPointer: 5,
  removedTable: 6,
  addedTable: 7,
  previousLogNumber: 9,
} as const;

/** The sequence number and the count of operations. */
const batchHeaderBytes = 12;

/** A key in a table ends with the type of its entry (1 byte) and the sequence number (7 bytes). */
export const keySuffixBytes = 8;

export const deletionType = 0;

export interface Table {
  readonly number: number;
  readonly level: number;
  /** The range of its keys, in Latin-1. */
  readonly first: string;
  readonly last: string;
  /** The sequence number of its first entry. */
  readonly sequence: bigint;
}

export interface Manifest {
  readonly tables: readonly Table[];
  /** The tables have all batches of the write-ahead logs before this one. */
  readonly logNumber: number;
}

/** Throws StoreDamaged. */
export function decodeManifest(file: Buffer): Manifest {
  const tables = new Map<string, Table>();
  let logNumber = 0;
  for (const record of recordsIn(file)) {
    for (const edit = new Scanner(record); edit.at < record.length;) {
      const tag = edit.varint();
      if (tag === tags.comparator) edit.bytes();
      else if (tag === tags.logNumber) logNumber = edit.varint();
      else if (tag === tags.removedTable) tables.delete(`${edit.varint()} ${edit.varint()}`);
      else if (tag === tags.addedTable) {
        const table = addedTable(edit);
        tables.set(`${table.level} ${table.number}`, table);
      } else skipField(tag, edit);
    }
  }
  return { tables: [...tables.values()], logNumber };
}

function addedTable(edit: Scanner): Table {
  const level = edit.varint();
  const number = edit.varint();
  edit.varint(); // the size of the file
  const [first, last] = [edit.bytes(), edit.bytes()];
  return {
    number,
    level,
    first: first.toString('latin1', 0, first.length - keySuffixBytes),
    last: last.toString('latin1', 0, last.length - keySuffixBytes),
    sequence: sequenceIn(first),
  };
}

/** `key` ends with its suffix. */
export function sequenceIn(key: Buffer): bigint {
  return key.readBigUInt64LE(key.length - keySuffixBytes) >> 8n;
}

function skipField(tag: number, edit: Scanner): void {
  if (!Object.values<number>(tags).includes(tag))
    throw new StoreDamaged(`its manifest has the unknown field ${tag}`);
  edit.varint();
  if (tag === tags.compactionPointer) edit.bytes();
}

/** The operations of a write-ahead log, in order. Keys are in Latin-1, and a deletion has no value. */
export function* operationsIn(
  file: Buffer,
): Generator<readonly [string, Buffer | undefined], void> {
  for (const record of recordsIn(file)) {
    for (const batch = new Scanner(record, batchHeaderBytes); batch.at < record.length;) {
      const isDeletion = batch.integer(1) === deletionType;
      yield [batch.bytes().toString('latin1'), isDeletion ? undefined : batch.bytes()];
    }
  }
}

/** Ends before the first incomplete record, which a crash or a full disk leaves. */
function* recordsIn(file: Buffer): Generator<Buffer, void> {
  let parts: Buffer[] = [];
  for (let at = 0; at + headerBytes <= file.length;) {
    const end = at + headerBytes + file.readUInt16LE(at + 4);
    const checked = file.subarray(at + headerBytes - 1, end);
    if (end > file.length || maskedChecksum(checked) !== file.readUInt32LE(at)) return;
    const type = checked[0];
    if (type === fragments.full || type === fragments.first) parts = [];
    parts.push(checked.subarray(1));
    if (type === fragments.full || type === fragments.last) yield Buffer.concat(parts);
    const leftBytes = blockBytes - (end % blockBytes);
    at = leftBytes < headerBytes ? end + leftBytes : end;
  }
}
