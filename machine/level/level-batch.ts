/** Turns the changes of a store into operations of LevelDB, and enters them into the index and the value files. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BatchOperation } from 'classic-level';
import type { IndexEntry } from '../index/index-entry.js';
import { absent, indexEntry } from '../index/index-entry.js';
import type { IndexChanges } from '../index/index-file.js';
import type { KeyIndex } from '../index/key-index.js';
import { encoded } from '../store/decoded-values.js';
import type { Change, StoredValue } from '../store/state-disk.js';
import type { Database } from './level-database.js';
import { checksumOf, encodeInline, encodeLocated, keyPrefix } from './level-records.js';
import type { ValueFiles, ValueLocation } from './value-files.js';

/** Smaller values stay in LevelDB, which compresses them together. */
const fileValueBytesMin = 8 * 2 ** 10;

/** So many changes are processed in one turn of the event loop. */
const sliceChanges = 1024;

export type Operation = BatchOperation<Database, string, StoredValue>;

/** abstract-level spreads the options into each operation, which is three times faster if they have its fields. */
export const batchOptions = {
  sync: true,
  type: 'put',
  key: '',
  value: undefined,
  keyEncoding: 'utf8',
  valueEncoding: 'buffer',
} as const;

export interface EncodedChanges extends IndexChanges {
  /** Not a chained batch: its native memory is freed only by garbage collection, and V8 does not know its size. */
  readonly operations: readonly Operation[];
  readonly hasValueFiles: boolean;
}

/** Large values are durable when it resolves. If it rejects, nothing else has changed. */
export async function encodeChanges(
  changes: readonly Change[],
  index: KeyIndex,
  files: ValueFiles,
  usesFiles: boolean,
): Promise<EncodedChanges> {
  const values: (StoredValue | undefined)[] = [];
  const large = new Map<string, Buffer>();
  await inSlices(changes, ([key, given]) => {
    const value = given === undefined ? undefined : encoded(given);
    values.push(value);
    if (value === undefined || !usesFiles || 3 * value.length < fileValueBytesMin) return;
    if (Buffer.byteLength(value) < fileValueBytesMin) return;
    large.set(key, typeof value === 'string' ? Buffer.from(value) : value);
  });
  const locations = (await files.append([...large.values()])).values();
  const keys = changes.map(([key]) => key);
  const [entries, operations]: [IndexEntry[], Operation[]] = [[], []];
  await inSlices(keys, (key, at) => {
    const bytes = large.size === 0 ? undefined : large.get(key);
    const location = bytes && locations.next().value;
    const [entry, record] = encodeValue(
      key,
      typeof values[at] === 'string',
      bytes ?? values[at],
      location,
    );
    files.assign(key, location);
    index.record(key, entry);
    entries.push(entry);
    operations.push(operation(keyPrefix + key, record));
  });
  return { keys, entries, operations, hasValueFiles: large.size > 0 };
}

function encodeValue(
  key: string,
  isJson: boolean,
  value: StoredValue | undefined,
  location: ValueLocation | undefined,
): [entry: IndexEntry, record?: StoredValue] {
  if (value === undefined) return [absent];
  const checksum = checksumOf(key, isJson, value);
  return [
    indexEntry(checksum, key.length + Buffer.byteLength(value), isJson, location !== undefined),
    location ? encodeLocated(isJson, checksum, location) : encodeInline(value),
  ];
}

async function inSlices<Item>(
  items: readonly Item[],
  visit: (item: Item, at: number) => void,
): Promise<void> {
  for (let at = 0; at < items.length; at += 1) {
    if (at > 0 && at % sliceChanges === 0) await nextTurn();
    visit(items[at] as Item, at);
  }
}

export function operation(key: string, value: StoredValue | undefined): Operation {
  if (value === undefined) return { type: 'del', key };
  return { type: 'put', key, value, valueEncoding: typeof value === 'string' ? 'utf8' : 'buffer' };
}
