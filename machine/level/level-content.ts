/** Reads the content of a LevelDB store, and verifies it: its index when it is opened, and each value when that is read. */
import { StoreDamaged } from '../failures.js';
import type { IndexEntry } from '../index/index-entry.js';
import { checksumIn, indexEntry, isInFile } from '../index/index-entry.js';
import { KeyIndex } from '../index/key-index.js';
import type { StoredValue } from '../store/state-disk.js';
import type { Head, ValueRecord } from './level-records.js';
import { checksumOf, decodeRecord, keyPrefix } from './level-records.js';
import type { Source } from './level-source.js';
import type { ValueFiles } from './value-files.js';

/** Reads the whole database, and verifies it against the sum in its head. Throws StoreDamaged. */
export async function scan(
  source: Source,
  files: ValueFiles,
  head: Head | undefined,
): Promise<KeyIndex> {
  const index = new KeyIndex();
  for await (const entries of source.entries(keyPrefix)) {
    for (const [stored, bytes] of entries) {
      const key = stored.slice(keyPrefix.length);
      const record = decodeRecord(key, bytes);
      const { length } = 'bytes' in record ? record.bytes : record.location;
      index.load(
        key,
        indexEntry(record.checksum, key.length + length, record.isJson, 'location' in record),
      );
      if ('location' in record) locate(files, key, record);
    }
  }
  if (index.sum !== (head?.sum ?? index.sum))
    throw new StoreDamaged('its content does not match its checksum');
  if (head === undefined && !index.isEmpty) throw new StoreDamaged('its head is missing');
  return index;
}

/** A saved index says which values are in files, but not where, because they move. Throws StoreDamaged. */
export function locateValues(source: Source, files: ValueFiles, index: KeyIndex): void {
  const pages = index.keys.freeze();
  for (let page; (page = pages.next()) !== undefined;) {
    for (let at = 0; at < page.count; at += 1) {
      if (!isInFile(page.numberAt(at))) continue;
      const [key, checksum] = [page.keyAt(at), checksumIn(page.numberAt(at))];
      const stored = source.get(keyPrefix + key);
      const record = stored && decodeRecord(key, stored);
      // An outdated location would let the file of the current one be deleted.
      if (record?.checksum !== checksum)
        throw new StoreDamaged('a value does not match its checksum');
      if ('location' in record) locate(files, key, record);
    }
  }
}

function locate(
  files: ValueFiles,
  key: string,
  { location }: Extract<ValueRecord, { location: object }>,
): void {
  if (!files.assign(key, location))
    throw new StoreDamaged('a file of values is missing or incomplete');
}

/** The value in a record of LevelDB, if it is the one that the entry describes. Throws StoreDamaged. */
export function verifiedValue(
  key: string,
  entry: IndexEntry,
  stored: StoredValue | undefined,
  files: ValueFiles,
): StoredValue {
  if (typeof stored === 'string') {
    const text = stored.slice(1);
    return checked(text, checksumOf(key, true, text), entry);
  }
  const record = stored && decodeRecord(key, stored);
  const bytes = record && ('bytes' in record ? record.bytes : files.read(record.location));
  if (record === undefined || bytes === undefined) throw new StoreDamaged('a value is missing');
  const found = 'bytes' in record ? record.checksum : checksumOf(key, record.isJson, bytes);
  return checked(record.isJson ? bytes.toString() : bytes, found, entry);
}

function checked(value: StoredValue, found: number, entry: IndexEntry): StoredValue {
  if (found !== checksumIn(entry)) throw new StoreDamaged('a value does not match its checksum');
  return value;
}
