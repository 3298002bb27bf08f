/**
 * Reads the files of a closed LevelDB. LevelDB itself must write a table and a manifest to open, so on a full disk this
 * class stands in for it. It changes no file, and the files must not change while it is in use.
 *
 * The data is a list of sorted runs: the write-ahead logs, each table of level 0, and each further level (LevelDB's
 * doc/impl.md). Only the first is in memory, as it is in LevelDB. Of the entries of one key, the highest sequence number
 * decides, because a later run can hold a newer entry (shadowed-records.ts).
 */
import { closeSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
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
  readonly #runs: readonly (readonly Table[])[];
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

  /**
   * The values of a key that lie below an older entry of it, newest first. The database may be open, in which case a
   * compaction can delete a table meanwhile. Throws ENOENT then, and StoreDamaged.
   */
  static shadowedValues(directory: string, text: string): Buffer[] {
    const reader = new LevelReader(directory, new Map(), runsOf(readManifest(directory).tables));
    const shadowed: Entry[] = [];
    let oldest = recentSequence;
    for (const entry of reader.#tableEntriesOf(storedKey(text))) {
      const [, , sequence] = entry;
      if (sequence > oldest) shadowed.push(entry);
      else oldest = sequence;
    }
    return shadowed.sort(byKeyThenAge).flatMap(([, value]) => value ?? []);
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
    const value = this.#recent.has(key)
      ? this.#recent.get(key)
      : this.#tableEntriesOf(key).sort(byKeyThenAge)[0]?.[1];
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
    const heads = runs.map((run) => run.next().value);
    for (;;) {
      let least: Entry | undefined;
      for (const head of heads)
        if (head && (least === undefined || byKeyThenAge(head, least) < 0)) least = head;
      if (least === undefined) return;
      const [key, value] = least;
      for (const [i, run] of runs.entries())
        while (heads[i]?.[0] === key) heads[i] = run.next().value;
      if (value !== undefined) yield [Buffer.from(key, 'latin1').toString(), value];
    }
  }

  /** In the order in which LevelDB's point read meets them. */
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

function runsOf(tables: readonly Table[]): Table[][] {
  const [overlapping = [], ...sorted] = Array.from({ length: levelCount }, (_, level) =>
    tables.filter((table) => table.level === level),
  );
  // The entries of one key can continue in the next table.
  const byFirstEntry = (a: Table, b: Table): number =>
    (a.first === b.first ? a.sequence > b.sequence : a.first < b.first) ? -1 : 1;
  return [
    ...overlapping.sort((a, b) => b.number - a.number).map((table) => [table]),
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
