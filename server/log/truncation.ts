/**
 * Cuts the log back, in steps that a crash may interrupt anywhere:
 *
 *  1. `TruncationRecord.write`: from here on, a start finishes the truncation;
 *  2. `applyTruncation`: whole segments are removed, the last one is overwritten with the pattern;
 *  3. `TruncationRecord.clear`: only now may new batches be written.
 *
 * Without the record, a crash in step 2 would leave a hole in the log with valid batches after it, which
 * is what corruption looks like.
 */
import { join } from 'node:path';
import type { Disk } from '../disk/disk.js';
import { parseName, positionOf, Preallocation, roundUpToBlock, segmentName } from './segment.js';
import { assert, LogLogError } from '../../proto/errors.js';
import { readDurableEnd } from './durable-end.js';
import { isUnreadable } from './segment-files.js';
import { asCount, asFields, malformed } from '../disk/json-file.js';
import { createSlots, readSlots, SlotFile } from '../disk/slot-file.js';

const overwriteChunkBytes = 2 ** 20;

/**
 * Removes the segments from `offset` on, and overwrites what follows `offset` in the segment that is then the
 * last with the preallocated pattern. Every step may have been done before a crash already. `directory` holds
 * the segments, and nothing else may write to them.
 */
export async function applyTruncation(
  disk: Disk,
  directory: string,
  clusterId: string,
  truncation: Truncation,
): Promise<void> {
  const { offset } = truncation;
  const names = await disk.list(directory);
  const files = names.flatMap((name) => ({ name, ...parseName(name) }));
  const kept = files.findLast(
    ({ type, baseOffset }) => type === 'segment' && baseOffset !== undefined && baseOffset < offset,
  )?.baseOffset;
  for (const { name, type, baseOffset } of files) {
    if (baseOffset === undefined) continue;
    // The index of the segment that is cut back would lead to batches that are gone.
    const stale = type === 'index' && baseOffset === kept;
    if (baseOffset >= offset || stale) await disk.remove(join(directory, name));
  }
  await disk.syncDirectory(directory);
  if (kept !== undefined) await overwrite(disk, directory, clusterId, kept, truncation);
}

async function overwrite(
  disk: Disk,
  directory: string,
  clusterId: string,
  baseOffset: number,
  { offset, endOffset }: Truncation,
): Promise<void> {
  const preallocation = new Preallocation(clusterId, baseOffset);
  const file = await disk.open(join(directory, segmentName(baseOffset)), 'write');
  try {
    const length = await file.length();
    const from = positionOf(baseOffset, offset);
    // A file that ends before `offset` has lost something. Writing here would hide that from the scan.
    if (from > length) return;
    const to = roundUpToBlock(Math.max(from, Math.min(length, positionOf(baseOffset, endOffset))));
    for (let at = from; at < to; at += overwriteChunkBytes) {
      await file.write(preallocation.parts(at, Math.min(to, at + overwriteChunkBytes)), at);
    }
  } finally {
    await file.close();
  }
}

export interface Truncation {
  /** Where the log is to end. */
  readonly offset: number;
  /** Where it ended before. */
  readonly endOffset: number;
}

const format = { fileName: 'truncation', magic: 'LLtr', version: 1, laterVersion: 2 } as const;

/**
 * Records that the log is being cut back: written before the first byte is cut off and cleared when
 * the cut is durable. A start in between finishes the truncation, and knows batches after a recorded
 * cut as leftovers instead of corruption. Both operations are durable when they resolve; a crash
 * within one leaves the old value or the new one.
 *
 * While no truncation is pending, it may record appending mode instead (write-mode.ts). Both operations end that mode.
 *
 * It also names the newest segment that has a batch. The hash chain cannot show that segments are missing at the end,
 * and the record lies outside `log/`. Releases before 0.6.0 ignore that field, and drop it whenever they cut the log.
 */
export class TruncationRecord {
  readonly #slots: SlotFile;
  #pending: Truncation | null;
  #isAppending: boolean;
  #lastSegment: number | undefined;

  private constructor(slots: SlotFile, value: unknown) {
    this.#slots = slots;
    this.#pending = asPending(value);
    this.#isAppending = saysAppending(value);
    this.#lastSegment = lastSegmentIn(value);
  }

  /**
   * Creates the file if it is missing, or if both copies are corrupt. `directory` is the data directory.
   *
   * A truncation whose record is lost counts as never begun. That is safe, since nothing was written
   * after the cut or promised to the leader before it was complete. The batches that are still there
   * belong to the log again, and the leader truncates them again. If a hole has been cut, the start
   * finds corruption.
   */
  static async open(disk: Disk, directory: string): Promise<TruncationRecord> {
    if (await isMissingOrCorrupt(disk, directory)) {
      await createSlots(disk, directory, format, { pending: null });
    }
    const { slots, value } = await SlotFile.open(disk, directory, format);
    return new TruncationRecord(slots, value);
  }

  /** The pending truncation, without opening the file for writing. */
  static async peek(disk: Disk, directory: string): Promise<Truncation | null> {
    if ((await disk.lengthOf(join(directory, format.fileName))) === undefined) return null;
    return asPending(await readSlots(disk, directory, format));
  }

  /** The truncation that was begun and not completed, perhaps by an earlier process. */
  get pending(): Truncation | null {
    return this.#pending;
  }

  get isAppending(): boolean {
    return this.#isAppending;
  }

  /** The log has a batch in the segment at this offset. Later segments may exist. */
  get lastSegment(): number | undefined {
    return this.#lastSegment;
  }

  /** Call when the first batch of a segment is durable, and before it is acknowledged. */
  async noteSegment(baseOffset: number): Promise<void> {
    this.#lastSegment = baseOffset;
    await this.#save();
  }

  /** Releases that do not know the mode would misjudge the end of the log, so they refuse this version. */
  async beginAppending(): Promise<void> {
    assert(this.#pending === null, 'a truncation ends before batches are written');
    this.#isAppending = true;
    await this.#save();
  }

  async write({ offset, endOffset }: Truncation): Promise<void> {
    assert(this.#pending === null, 'one truncation ends before the next begins');
    assert(offset < endOffset, 'a truncation cuts something off');
    this.#pending = { offset, endOffset };
    this.#isAppending = false;
    this.#forgetFrom(offset);
    await this.#save();
  }

  /** `endOffset` is given if the log has ended there without a truncation. */
  async clear(endOffset = Infinity): Promise<void> {
    this.#forgetFrom(endOffset);
    this.#pending = null;
    this.#isAppending = false;
    await this.#save();
  }

  #forgetFrom(offset: number): void {
    if ((this.#lastSegment ?? 0) >= offset) this.#lastSegment = undefined;
  }

  #save(): Promise<void> {
    const value = { pending: this.#pending, lastSegment: this.#lastSegment };
    if (!this.#isAppending) return this.#slots.save(value);
    return this.#slots.save({ ...value, appending: true }, format.laterVersion);
  }

  close(): Promise<void> {
    return this.#slots.close();
  }
}

/** The durable end of a closed log that was left in appending mode, unless it is lost. Writes nothing. */
export async function durableEndOf(
  disk: Disk,
  directory: string,
  clusterId: string,
): Promise<number | undefined> {
  if (await isMissingOrCorrupt(disk, directory)) return undefined;
  const isAppending = saysAppending(await readSlots(disk, directory, format));
  return isAppending ? readDurableEnd(disk, directory, clusterId) : undefined;
}

/** `TruncationRecord.lastSegment` of a closed log, unless it is lost. Writes nothing. */
export async function lastSegmentOf(disk: Disk, directory: string): Promise<number | undefined> {
  if (await isMissingOrCorrupt(disk, directory)) return undefined;
  return lastSegmentIn(await readSlots(disk, directory, format));
}

/** Clears the pending truncation of a log that has been discarded. The record must not be open. */
export async function clearTruncation(disk: Disk, directory: string): Promise<void> {
  const path = join(directory, format.fileName);
  if ((await disk.lengthOf(path)) !== undefined) await disk.remove(path);
}

async function isMissingOrCorrupt(disk: Disk, directory: string): Promise<boolean> {
  if ((await disk.lengthOf(join(directory, format.fileName))) === undefined) return true;
  try {
    await readSlots(disk, directory, format);
    return false;
  } catch (error) {
    const unreadable = isUnreadable(error);
    if (!unreadable && !(error instanceof LogLogError && error.code === 'DATA_CORRUPT'))
      throw error;
    return true;
  }
}

function saysAppending(value: unknown): boolean {
  return asFields(value, 'the truncation record')['appending'] === true;
}

function lastSegmentIn(value: unknown): number | undefined {
  const { lastSegment } = asFields(value, 'the truncation record');
  return lastSegment === undefined ? undefined : asCount(lastSegment, 'the last segment');
}

function asPending(value: unknown): Truncation | null {
  const { pending } = asFields(value, 'the truncation record');
  if (pending === null) return null;
  const { offset, endOffset } = asFields(pending, "the truncation record's truncation");
  const truncation = {
    offset: asCount(offset, "the truncation record's offset"),
    endOffset: asCount(endOffset, "the truncation record's end offset"),
  };
  if (truncation.offset >= truncation.endOffset) throw malformed('the truncation record', 'a cut');
  return truncation;
}
