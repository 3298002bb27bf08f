/**
 * Reads the files of a LevelDB, and stands in for it while it is closed: during a reopening, and on a full disk, where it
 * cannot write the table and the manifest that it needs to open. It changes no file, and no batch may be written meanwhile.
 *
 * The data is a list of sorted runs: the write-ahead logs, each table of level 0, and each further level (LevelDB's
 * doc/impl.md). Only the first is in memory, as it is in LevelDB. Of the entries of one key, the highest sequence number
 * decides, because a later run can hold a newer entry (shadowed-records.ts).
 */
import { closeSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ownedCopy } from '../../proto/owned-bytes.js';
import { StoreDamaged } from '../failures.js';
import type { BlockRange } from './level-blocks.js';
import { entriesIn, footerBytes, matchesChecksum, Scanner } from './level-blocks.js';
import type { Manifest, Table } from './level-journals.js';
import { decodeManifest, deletionType, keySuffixBytes } from './level-journals.js';
import { operationsIn, sequenceIn } from './level-journals.js';

const levelCount = 7;

/** LevelDB keeps as many tables open. */
const cachedIndexesMax = 64;

/** Each further attempt of a point read means that another compaction has ended during the previous one. */
const attemptsMax = 100;

/** A search lets the process do other work after this many keys. */
const sliceKeys = 4096;

/** Exceeds every sequence number, since the write-ahead logs are newer than the tables. */
const recentSequence = 2n ** 56n;

/** The key is in Latin-1. A deletion has no value. */
type Entry = readonly [key: string, value: Buffer | undefined, sequence: bigint];

/** No key in the block is greater than `last`. */
interface IndexedBlock extends BlockRange {
  readonly last: string;
}

export class LevelReader {
  readonly #directory: string;
  /** The content of the write-ahead logs. */
  readonly #recent: ReadonlyMap<string, Buffer | undefined>;
  /** The tables of one run do not overlap, and are in the order of their keys. */
  #runs: readonly (readonly Table[])[];
  readonly #indexes = new Map<Table, readonly IndexedBlock[]>();

  /** A directory without a database is empty. */
  static async open(directory: string): Promise<LevelReader> {
    const names = await readdir(directory);
    const read = (name: string): Promise<Buffer> => readFile(join(directory, name));
    const { tables, logNumber }: Manifest = names.includes('CURRENT')
      ? readManifest(directory)
      : { tables: [], logNumber: 0 };
    const logs = names
      .filter((name) => /^\d+\.log$/.test(name) && parseInt(name) >= logNumber)
      .toSorted((a, b) => parseInt(a) - parseInt(b));
    const recent = new Map<string, Buffer | undefined>();
    for (const name of logs)
      for (const [key, value] of operationsIn(await read(name))) recent.set(key, value);
    return new LevelReader(directory, recent, runsOf(tables));
  }

  private constructor(
    directory: string,
    recent: ReadonlyMap<string, Buffer | undefined>,
    runs: readonly (readonly Table[])[],
  ) {
    this.#directory = directory;
    this.#recent = recent;
    this.#runs = runs;
  }

  /** The caller owns the result. Throws StoreDamaged. */
  get(text: string): Buffer | undefined {
    const key = storedKey(text);
    const value = this.#recent.has(key) ? this.#recent.get(key) : this.#tableValueOf(key);
    return value && ownedCopy(value);
  }

  /** The entries from this key on, in order. The caller must not modify the values. Throws StoreDamaged. */
  *entries(text: string): Generator<[key: string, value: Buffer], void> {
    const from = storedKey(text);
    const recent = [...this.#recent]
      .filter(([key]) => key >= from)
      .map(([key, value]): Entry => [key, value, recentSequence]);
    const runs: Iterator<Entry, void>[] = [
      recent.sort(byKeyThenAge).values(),
      ...this.#runs.map((run) => this.#entriesOf(run, from)),
    ];
    for (const entries of groupedByKey(runs)) {
      const [key, value] = entries.sort(byKeyThenAge)[0] as Entry;
      if (value !== undefined) yield [textOf(key), value];
    }
  }

  /**
   * The keys with an entry below an older one, and those that a compaction can bring into that state, because their
   * entries are split between two tables of a level. Level 0 has neither. Throws StoreDamaged.
   */
  async misplacedKeys(): Promise<string[]> {
    const levels = this.#runs.filter(([table]) => table !== undefined && table.level > 0);
    const keys = new Set(levels.flatMap(splitKeysOf));
    const runs = levels.map((level) => {
      const others = levels.filter((other) => other !== level);
      const tables = level.filter((table) => others.some((other) => overlaps(other, table)));
      return this.#entriesOf(tables, '');
    });
    let count = 0;
    for (const entries of groupedByKey(runs)) {
      const [key, , topSequence] = entries[0] as Entry;
      if (entries.some(([, , sequence]) => sequence > topSequence)) keys.add(key);
      if (++count % sliceKeys === 0) await nextTurn();
    }
    return Array.from(keys, textOf);
  }

  /** While LevelDB closes or opens, it can replace tables and the manifest. The new ones have the same content. */
  #tableValueOf(key: string): Buffer | undefined {
    for (let attempt = 1; ; attempt += 1) {
      try {
        if (attempt > 1) this.#runs = runsOf(readManifest(this.#directory).tables);
        return this.#tableEntriesOf(key).sort(byKeyThenAge)[0]?.[1];
      } catch (error) {
        const isReplaced = (error as NodeJS.ErrnoException).code === 'ENOENT';
        if (!isReplaced || attempt === attemptsMax) throw error;
      }
    }
  }

  #tableEntriesOf(key: string): Entry[] {
    const found: Entry[] = [];
    for (const run of this.#runs) {
      const tables = run.filter(({ first, last }) => first <= key && key <= last);
      for (const entry of this.#entriesOf(tables, key)) {
        if (entry[0] !== key) break;
        found.push(entry);
      }
    }
    return found;
  }

  /** The entries of one key follow each other, newest first. */
  *#entriesOf(run: readonly Table[], from: string): Generator<Entry, void> {
    for (const table of run.slice(firstReaching(run, from))) {
      const blocks = this.#indexOf(table);
      for (const range of blocks.slice(firstReaching(blocks, from))) {
        for (const [suffixed, value] of entriesIn(
          this.#withFile(table, (file) => blockAt(file, range)),
        )) {
          const key = suffixed.slice(0, -keySuffixBytes);
          if (key < from) continue;
          const suffix = Buffer.from(suffixed.slice(key.length), 'latin1');
          yield [key, suffix[0] === deletionType ? undefined : value, sequenceIn(suffix)];
        }
      }
    }
  }

  #indexOf(table: Table): readonly IndexedBlock[] {
    const blocks = this.#indexes.get(table) ?? this.#withFile(table, readIndex);
    this.#indexes.delete(table);
    const [oldest] = this.#indexes.keys();
    if (oldest !== undefined && this.#indexes.size >= cachedIndexesMax)
      this.#indexes.delete(oldest);
    this.#indexes.set(table, blocks);
    return blocks;
  }

  #withFile<Result>({ number }: Table, read: (file: number) => Result): Result {
    const file = openSync(join(this.#directory, `${String(number).padStart(6, '0')}.ldb`), 'r');
    try {
      return read(file);
    } finally {
      closeSync(file);
    }
  }
}

function readManifest(directory: string): Manifest {
  const name = readFileSync(join(directory, 'CURRENT'), 'utf8').trimEnd();
  return decodeManifest(readFileSync(join(directory, name)));
}

function byKeyThenAge([key, , sequence]: Entry, [otherKey, , otherSequence]: Entry): number {
  return (key === otherKey ? sequence > otherSequence : key < otherKey) ? -1 : 1;
}

function storedKey(text: string): string {
  return Buffer.from(text).toString('latin1');
}

function textOf(key: string): string {
  return Buffer.from(key, 'latin1').toString();
}

/** Merges sorted runs. Yields all entries of each key, in the order of the runs. */
function* groupedByKey(runs: readonly Iterator<Entry, void>[]): Generator<Entry[], void> {
  const cursors = runs.map((run) => ({ run, head: run.next().value }));
  for (;;) {
    let key: string | undefined;
    for (const { head } of cursors) if (head && (key === undefined || head[0] < key)) key = head[0];
    if (key === undefined) return;
    const entries: Entry[] = [];
    for (const cursor of cursors) {
      for (; cursor.head?.[0] === key; cursor.head = cursor.run.next().value)
        entries.push(cursor.head);
    }
    yield entries;
  }
}

function splitKeysOf(level: readonly Table[]): string[] {
  return level.filter(({ first }, at) => first === level[at - 1]?.last).map(({ first }) => first);
}

function overlaps(level: readonly Table[], { first, last }: Table): boolean {
  const table = level[firstReaching(level, first)];
  return table !== undefined && table.first <= last;
}

function runsOf(tables: readonly Table[]): Table[][] {
  const [overlapping = [], ...sorted] = Array.from({ length: levelCount }, (_, level) =>
    tables.filter((table) => table.level === level),
  );
  // The entries of one key can continue in the next table.
  const byFirstEntry = (a: Table, b: Table): number =>
    (a.first === b.first ? a.sequence > b.sequence : a.first < b.first) ? -1 : 1;
  return [
    ...overlapping.map((table) => [table]),
    ...sorted.map((level) => level.sort(byFirstEntry)),
  ];
}

/** The position of the first range that does not end before the key. */
function firstReaching(ranges: readonly { readonly last: string }[], key: string): number {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ranges[middle]?.last ?? key) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

function readIndex(file: number): IndexedBlock[] {
  const { size } = fstatSync(file);
  const footer = new Scanner(bytesAt(file, { offset: size - footerBytes, end: size }));
  footer.blockRange(); // the block of metadata
  return Array.from(entriesIn(blockAt(file, footer.blockRange())), ([key, range]) => ({
    last: key.slice(0, -keySuffixBytes),
    ...new Scanner(range).blockRange(),
  }));
}

function blockAt(file: number, range: BlockRange): Buffer {
  const block = bytesAt(file, range);
  if (!matchesChecksum(block)) throw new StoreDamaged('a table does not match its checksums');
  return block;
}

function bytesAt(file: number, { offset, end }: BlockRange): Buffer {
  const bytes = Buffer.allocUnsafe(end - offset);
  if (offset < 0 || readSync(file, bytes, 0, bytes.length, offset) < bytes.length)
    throw new StoreDamaged('a table is incomplete');
  return bytes;
}
