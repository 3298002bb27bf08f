/** The content of a store: through LevelDB or, while that is closed, directly from its files. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isDiskFull, StoreDamaged, StoreFailure } from '../failures.js';
import type { Database, DatabaseOptions } from './level-database.js';
import { LevelReader } from './level-reader.js';
import { markerPrefix } from './level-records.js';
import { openRepaired } from './shadowed-records.js';
import type { StoreDirectory } from './store-directory.js';

const markerRange = { gte: markerPrefix, lt: 'batch;' };

/** A scan proceeds in slices, between which the process does other work. */
const sliceEntriesMax = 10_000;
const sliceBytesMax = 2 ** 20;

type Slice = readonly (readonly [key: string, value: Buffer])[];

export interface Source {
  /** Undefined if the files are read directly. */
  readonly database: Database | undefined;
  /** Why LevelDB has failed to open. */
  readonly shortage?: StoreFailure;
  /** The number of the last batch when the source was opened. */
  readonly lastBatch: number;
  get(key: string): Buffer | undefined;
  /** For a record that is text. A string is cheaper than a buffer, but a source may return either. */
  getText(key: string): string | Buffer | undefined;
  entries(from: string): AsyncIterable<Slice>;
}

/** Throws as `openDatabase` does. */
export async function openSource(
  directory: StoreDirectory,
  options?: DatabaseOptions,
): Promise<Source> {
  try {
    return await databaseSource(await openRepaired(directory, options));
  } catch (error) {
    if (!isDiskFull(error)) throw error;
    const shortage = new StoreFailure((error as Error).cause ?? error, true);
    // Only LevelDB decides that its files are damaged, because the store is then rebuilt.
    return { ...(await fileSource(directory).catch(() => Promise.reject(error))), shortage };
  }
}

async function databaseSource(database: Database): Promise<Source> {
  // classic-level 3.0.0 truncates a string key if a multi-byte character crosses the end of its reused buffer.
  const read = <Value>(key: string, valueEncoding: string): Value | undefined =>
    database.getSync<Buffer, Value>(Buffer.from(key), {
      keyEncoding: 'buffer',
      valueEncoding,
    });
  try {
    return {
      database,
      lastBatch: await markedBatch(database),
      get: (key) => read<Buffer>(key, 'buffer'),
      getText: (key) => read<string>(key, 'utf8'),
      entries: (from) => databaseSlices(database, from),
    };
  } catch (error) {
    await database.close();
    throw error;
  }
}

/** Nothing may be written while the result is in use. */
async function fileSource({ location }: StoreDirectory): Promise<Source> {
  const reader = await LevelReader.open(location);
  const [first, second] = reader.entries(markerPrefix);
  const keys = [first, second].flatMap((entry) => entry?.[0] ?? []);
  const lastBatch = checkedMarker(keys.filter((key) => key.startsWith(markerPrefix))) ?? 0;
  return readerSource(reader, lastBatch);
}

/**
 * Like `fileSource`, but undefined unless the files end with this batch. A search for the marker would block the event loop,
 * because it passes the tombstones of earlier markers.
 */
export async function fileSourceAt(
  { location }: Pick<StoreDirectory, 'location'>,
  lastBatch: number,
): Promise<Source | undefined> {
  const reader = await LevelReader.open(location);
  return reader.get(markerPrefix + lastBatch) && readerSource(reader, lastBatch);
}

function readerSource(reader: LevelReader, lastBatch: number): Source {
  return {
    database: undefined,
    lastBatch,
    get: (key) => reader.get(key),
    getText: (key) => reader.get(key),
    entries: (from) => fileSlices(reader, from),
  };
}

/** The number of the last batch. A database without a marker gets one. */
async function markedBatch(database: Database): Promise<number> {
  const number = checkedMarker(await database.keys({ ...markerRange, limit: 2 }).all());
  if (number !== undefined) return number;
  await database.put(`${markerPrefix}0`, Buffer.alloc(0));
  // Moves writes that no marker protects into a table file. Any compaction begins with that.
  await database.compactRange(markerRange.gte, markerRange.lt);
  return 0;
}

function checkedMarker([marker, another]: readonly string[]): number | undefined {
  if (another !== undefined) throw new StoreDamaged('LevelDB has lost a write');
  return marker === undefined ? undefined : Number(marker.slice(markerPrefix.length));
}

async function* databaseSlices(database: Database, from: string): AsyncGenerator<Slice, void> {
  const entries = database.iterator({ gte: from, highWaterMarkBytes: sliceBytesMax });
  try {
    for (let slice = await entries.nextv(sliceEntriesMax); slice.length > 0;) {
      // LevelDB reads the next entries while these are verified.
      const next = entries.nextv(sliceEntriesMax);
      next.catch(() => undefined);
      yield slice;
      slice = await next;
    }
  } finally {
    await entries.close();
  }
}

async function* fileSlices(reader: LevelReader, from: string): AsyncGenerator<Slice, void> {
  let slice: [string, Buffer][] = [];
  let bytes = 0;
  for (const entry of reader.entries(from)) {
    bytes += entry[1].length;
    if (slice.push(entry) < sliceEntriesMax && bytes < sliceBytesMax) continue;
    yield slice;
    [slice, bytes] = [[], 0];
    await nextTurn();
  }
  yield slice;
}
