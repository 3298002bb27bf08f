/**
 * The encoding of a saved index (docs/internals/format.md): a sequence of records. Each has its length (u32) and CRC-32
 * (u32), and then its kind (u8) and content. Records of pages come first, and records of changes follow.
 */
import { bodyChecksum } from '../../proto/checksum.js';
import type { IndexEntry } from './index-entry.js';
import { KeyPage } from './key-page.js';
import type { FrozenPages } from './sorted-keys.js';

/** A change to the encoding of either, or to that of key-page.ts or index-entry.ts, needs new numbers. */
const kinds = { pages: 1, changes: 2 } as const;

const headBytes = 8;
const changeHeadBytes = 12;

/** The usual size of a record of pages, and of a read. */
const chunkBytes = 2 ** 20;

/** The part of a file that an index needs. A write or truncation is durable when it resolves. */
export interface IndexFile {
  read(into: Buffer, position: number): Promise<number>;
  write(parts: readonly Buffer[], position: number): Promise<void>;
  truncate(length: number): Promise<void>;
  length(): Promise<number>;
  close(): Promise<void>;
}

/** The new entries of some keys. */
export interface IndexChanges {
  readonly keys: readonly string[];
  readonly entries: readonly IndexEntry[];
}

export type IndexRecord = { readonly end: number } & (
  | { readonly kind: 'pages'; readonly pages: KeyPage[] }
  | {
      readonly kind: 'changes';
      /** Identifies the content of the disk after these changes. */
      readonly stamp: string;
      /** Must be called before the next record is requested. */
      readonly replay: (load: (key: string, entry: IndexEntry) => void) => void;
    }
);

/** A record is valid until the next one is requested. */
export function* pageRecords(pages: FrozenPages): Generator<Buffer, void> {
  let memory = Buffer.allocUnsafeSlow(2 * chunkBytes);
  let length = headBytes + 1;
  for (let page; (page = pages.next()) !== undefined;) {
    for (const part of page.image()) {
      if (length + part.length > memory.length) memory = Buffer.concat([memory, part]);
      length += part.copy(memory, length);
    }
    if (length < chunkBytes) continue;
    yield sealed(memory.subarray(0, length), kinds.pages);
    length = headBytes + 1;
  }
  yield sealed(memory.subarray(0, length), kinds.pages);
}

/** The stamp is encoded like a first change: the entry (f64), the length of the key (u32), and the key. */
export function changeRecord({ keys, entries }: IndexChanges, stamp: string): Buffer {
  let bytes = headBytes + 1 + changeHeadBytes + Buffer.byteLength(stamp);
  for (const key of keys) bytes += changeHeadBytes + Buffer.byteLength(key);
  const record = Buffer.allocUnsafe(bytes);
  let at = headBytes + 1;
  const put = (key: string, entry: IndexEntry): void => {
    const length = record.write(key, at + changeHeadBytes);
    record.writeDoubleLE(entry, at);
    at = record.writeUInt32LE(length, at + 8) + length;
  };
  put(stamp, 0);
  keys.forEach((key, index) => put(key, entries[index] as IndexEntry));
  return sealed(record, kinds.changes);
}

function sealed(record: Buffer, kind: number): Buffer {
  record[headBytes] = kind;
  record.writeUInt32LE(record.length - headBytes, 0);
  record.writeUInt32LE(bodyChecksum(record.subarray(headBytes)), 4);
  return record;
}

/** Ends before the first record that is incomplete, damaged or unknown. */
export async function* recordsIn(file: IndexFile): AsyncGenerator<IndexRecord, void> {
  const fileBytes = await file.length();
  let memory = Buffer.allocUnsafeSlow(2 * chunkBytes);
  /** The bytes that have been read from `position` on. */
  let window = memory.subarray(0, 0);
  let position = 0;
  const fill = async (bytes: number): Promise<boolean> => {
    if (window.length >= bytes) return true;
    if (position + bytes > fileBytes) return false;
    if (memory.length < bytes) memory = Buffer.allocUnsafeSlow(bytes);
    const kept = window.copy(memory);
    window = memory.subarray(0, kept + (await file.read(memory.subarray(kept), position + kept)));
    return window.length >= bytes;
  };
  while (await fill(headBytes)) {
    const bytes = headBytes + window.readUInt32LE(0);
    if (!(await fill(bytes))) return;
    const body = window.subarray(headBytes, bytes);
    if (bodyChecksum(body) !== window.readUInt32LE(4)) return;
    position += bytes;
    window = window.subarray(bytes);
    if (body[0] === kinds.pages) yield { kind: 'pages', end: position, pages: pagesIn(body) };
    else if (body[0] === kinds.changes) yield changesIn(body, position);
    else return;
  }
}

function pagesIn(body: Buffer): KeyPage[] {
  const pages: KeyPage[] = [];
  for (let at = 1, page; at < body.length; pages.push(page)) [page, at] = KeyPage.read(body, at);
  return pages;
}

function changesIn(body: Buffer, end: number): IndexRecord {
  const endOf = (at: number): number => at + changeHeadBytes + body.readUInt32LE(at + 8);
  const keyAt = (at: number): string => body.toString(undefined, at + changeHeadBytes, endOf(at));
  return {
    kind: 'changes',
    end,
    stamp: keyAt(1),
    replay(load) {
      for (let at = endOf(1); at < body.length; at = endOf(at))
        load(keyAt(at), body.readDoubleLE(at));
    },
  };
}
