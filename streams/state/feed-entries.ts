/**
 * The entries of a feed, as its index stores them and as readers receive them. All numbers are little-endian.
 *
 * | bytes | field                                                               |
 * | ----- | ------------------------------------------------------------------- |
 * | 8     | id of the command, as a double; 0 for an append from before the feed |
 * | 8     | time of the command in milliseconds, as a double                    |
 * | 8     | id of the stream, as a double                                       |
 * | 8     | id in the offset after the append, as a double                      |
 * | 8     | position after the append, as a double                              |
 * | 4     | length of the append                                                |
 * | 4     | number of the append among those of the command, from 1             |
 * | 4     | length of the path                                                  |
 * | 1     | flags: 1 JSON, 2 has the data, 4 has a check, 8 is a marker         |
 * | 6     | the check of the append (stamps.ts), if it has one                  |
 * | n     | the path                                                            |
 * | m     | the data, if it has it                                              |
 *
 * A stamped append has the place in its stamp instead of the command's id, and the number 1.
 *
 * A marker stands for trimmed appends up to its place (feed-gaps.ts). It has the number of a trim instead of the id in the offset.
 * If the appends belong to several streams, it has the stream id 0 and no path.
 */
import { checkBytes } from './stamps.js';

export const entryHeadBytes = 53;

const [jsonFlag, dataFlag, checkFlag, markerFlag] = [1, 2, 4, 8];

export interface EntryFields {
  readonly command: number;
  readonly timeMs: number;
  readonly stream: number;
  readonly offsetId: number;
  readonly end: number;
  readonly length: number;
  readonly number: number;
  readonly isJson: boolean;
  readonly check: number | undefined;
  /** Set for a marker. */
  readonly trim?: number | undefined;
}

export interface NewEntry extends EntryFields {
  readonly path: string;
  readonly data: Buffer | undefined;
}

/** An entry within a page, which must not be modified. */
export interface StoredEntry extends EntryFields {
  readonly page: Buffer;
  readonly at: number;
  readonly dataAt: number;
  /** Where the next entry begins. */
  readonly nextAt: number;
}

export function encodeEntries(entries: readonly NewEntry[]): Buffer {
  let bytes = 0;
  for (const { check, path, data } of entries)
    bytes += headBytesWith(check) + Buffer.byteLength(path) + (data?.length ?? 0);
  const page = Buffer.allocUnsafeSlow(bytes);
  const view = viewOf(page);
  let at = 0;
  for (const entry of entries) {
    const { data, check, trim } = entry;
    const pathBytes = page.write(entry.path, at + headBytesWith(check));
    view.setFloat64(at, entry.command, true);
    view.setFloat64(at + 8, entry.timeMs, true);
    view.setFloat64(at + 16, entry.stream, true);
    view.setFloat64(at + 24, trim ?? entry.offsetId, true);
    view.setFloat64(at + 32, entry.end, true);
    view.setUint32(at + 40, entry.length, true);
    view.setUint32(at + 44, entry.number, true);
    view.setUint32(at + 48, pathBytes, true);
    view.setUint8(at + 52, flagsOf(entry));
    if (check !== undefined) page.writeUIntLE(check, at + entryHeadBytes, checkBytes);
    at += headBytesWith(check) + pathBytes;
    if (data !== undefined) page.set(data, at);
    at += data?.length ?? 0;
  }
  return page;
}

function flagsOf({ isJson, data, check, trim }: NewEntry): number {
  return (
    (isJson ? jsonFlag : 0) |
    (data === undefined ? 0 : dataFlag) |
    (check === undefined ? 0 : checkFlag) |
    (trim === undefined ? 0 : markerFlag)
  );
}

export function headBytesWith(check: number | undefined): number {
  return check === undefined ? entryHeadBytes : entryHeadBytes + checkBytes;
}

export function entriesIn(page: Buffer): StoredEntry[] {
  const view = viewOf(page);
  const entries: StoredEntry[] = [];
  for (let at = 0; at < page.length;) {
    const [length, flags] = [view.getUint32(at + 40, true), view.getUint8(at + 52)];
    const check =
      (flags & checkFlag) === 0 ? undefined : page.readUIntLE(at + entryHeadBytes, checkBytes);
    const offsetId = view.getFloat64(at + 24, true);
    const dataAt = at + headBytesWith(check) + view.getUint32(at + 48, true);
    const nextAt = dataAt + ((flags & dataFlag) === 0 ? 0 : length);
    entries.push({
      command: view.getFloat64(at, true),
      timeMs: view.getFloat64(at + 8, true),
      stream: view.getFloat64(at + 16, true),
      offsetId,
      end: view.getFloat64(at + 32, true),
      length,
      number: view.getUint32(at + 44, true),
      isJson: (flags & jsonFlag) !== 0,
      check,
      trim: (flags & markerFlag) === 0 ? undefined : offsetId,
      page,
      at,
      dataAt,
      nextAt,
    });
    at = nextAt;
  }
  return entries;
}

/** The entry of the last `length` bytes of an append. A spread of the stored entry would take several times as long. */
export function entryWith(
  entry: EntryFields,
  length: number,
  path: string,
  data: Buffer | undefined,
): NewEntry {
  const { command, timeMs, stream, offsetId, end, number, isJson, check } = entry;
  return { command, timeMs, stream, offsetId, end, length, number, isJson, check, path, data };
}

export function pathOf({ page, at, check, dataAt }: StoredEntry): string {
  return page.toString('utf8', at + headBytesWith(check), dataAt);
}

export function hasData({ dataAt, nextAt }: StoredEntry): boolean {
  return nextAt > dataAt;
}

export function bytesOf({ page, at, nextAt }: StoredEntry): Buffer {
  return page.subarray(at, nextAt);
}

function viewOf(page: Buffer): DataView {
  return new DataView(page.buffer, page.byteOffset, page.length);
}
