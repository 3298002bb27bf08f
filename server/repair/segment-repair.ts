/**
 * Repairs one segment: walks it from front to back and replaces what is corrupt with batches from
 * donors. Only proven batches are written (proof.ts).
 */
import { join } from 'node:path';
import type { Chain } from '../../proto/batch.js';
import { batchEnd, decodeHeader } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import { headerBytes } from '../../proto/limits.js';
import type { Disk, DiskFile } from '../disk/disk.js';
import { DiskError } from '../disk/disk.js';
import { withoutWaiting } from '../disk/waiting-disk.js';
import {
  corrupt,
  encodeSegmentHeader,
  fileHeaderBytes,
  foreignness,
  misplacement,
  offsetAt,
  positionOf,
  Preallocation,
  segmentName,
} from '../log/segment.js';
import type { ChainMatch, Donor, Doubt, ProvenBatch } from './proof.js';
import { noDoubt, prove } from './proof.js';
import { Corruption, judge } from '../log/corruption.js';
import type { Damage, Place } from '../log/scan.js';
import { misfit, scanBatches } from '../log/scan.js';
import type { SegmentFormat } from '../log/segment.js';
import { openWindow, readSegmentHeader, SegmentWindow } from '../log/segment-files.js';
import { loadIndex, saveIndex, SegmentIndex } from '../log/segment-index.js';

/** An offset where a batch begins, and the chain value that the log has there. */
export type KnownPlace = Pick<Place, 'offset' | 'chain'>;

export interface RepairOptions extends SegmentFormat {
  readonly disk: Disk;
  /** Where the segments are. */
  readonly directory: string;
  readonly donor: Donor;
  /** Base offsets of the segments that exist or should, ascending. */
  readonly bases: readonly number[];
  readonly known: readonly KnownPlace[];
  /** Where the log begins. */
  readonly origin: Place;
  /** The repair stops here. Infinity while nobody else uses the log. */
  readonly endOffset: number;
  /** The durable end of a closed log that was left in appending mode. */
  readonly durableEnd?: number | undefined;
}

/**
 * Where the next segment begins, if that is final. After `endOffset` the log may still be cut back,
 * and segments there come and go.
 */
export function finalNextBase(
  { bases, endOffset }: Pick<RepairOptions, 'bases' | 'endOffset'>,
  baseOffset: number,
): number | undefined {
  return bases.find((base) => base > baseOffset && base < endOffset);
}

/** What no donor could prove, and why it may have existed all the same. */
export interface Unproven extends Doubt {
  readonly corruption: Corruption;
}

export interface Walk {
  /** The end of the segment; undefined if the walk stopped before. */
  readonly end: Place | undefined;
  /** Undefined if nothing is missing, or if the walk stopped where a new segment was created. */
  readonly unproven: Unproven | undefined;
}

export class SegmentRepairer {
  /** Base offsets of segments that were missing. The walk stops where the first one begins. */
  readonly created: number[] = [];
  ranges = 0;
  bytes = 0;
  readonly #options: RepairOptions;
  readonly #baseOffset: number;
  readonly #nextBase: number | undefined;
  /** Where the walk ends; Infinity in the last segment of a closed log, whose end is not known. */
  readonly #endOffset: number;
  readonly #known = new Map<number, Chain>();
  #headerIsCorrupt = false;
  #repairedAt = -1;

  constructor(options: RepairOptions, baseOffset: number) {
    this.#options = options;
    this.#baseOffset = baseOffset;
    this.#nextBase = finalNextBase(options, baseOffset);
    this.#endOffset = Math.min(options.endOffset, this.#nextBase ?? Infinity);
    for (const { offset, chain } of options.known) this.#known.set(offset, chain);
  }

  async run(): Promise<Walk> {
    await this.#learnFromNext();
    const file = await this.#open();
    try {
      const start = await this.#startOfSegment(file);
      return start.end === undefined ? start : await this.#walk(file, start.end);
    } finally {
      await file.close();
    }
  }

  async #walk(file: DiskFile, start: Place): Promise<Walk> {
    const index = new SegmentIndex(this.#baseOffset);
    for (let from = start; ;) {
      const window = await this.#windowOn(file);
      const { segmentBytesMax } = this.#options;
      const scanned = await scanBatches(window, segmentBytesMax, from, ({ offset }) =>
        index.add(offset),
      );
      const { place } = scanned;
      // Not before an intact batch follows: after a crash, an intact header with a corrupt first
      // batch could pass for a torn write.
      if (this.#headerIsCorrupt && place.offset > this.#baseOffset) {
        await this.#writeHeader(file, start);
      }
      const damage = scanned.damage ?? this.#missingEnd(place);
      if (damage === undefined) return this.#finish(file, place, index);
      if (await this.#isTorn(window, place, damage)) return { end: place, unproven: undefined };
      const unproven = await this.#repairAt(file, window, place, damage);
      if (unproven !== undefined) return { end: undefined, unproven };
      if (this.created.length > 0) return { end: undefined, unproven: undefined };
      from = place;
    }
  }

  /** The header of the next segment has the chain value with which this one ends. */
  async #learnFromNext(): Promise<void> {
    const nextBase = this.#nextBase;
    if (nextBase === undefined) return;
    await this.#readOther(nextBase, async (window) => {
      const decoded = await readSegmentHeader(window);
      if (!decoded.ok) return;
      const { header } = decoded;
      const wrong = foreignness(header, this.#options) ?? misplacement(header, nextBase);
      if (wrong === undefined) this.#known.set(nextBase, header.chain);
    });
  }

  /** Undefined if the segment is missing. */
  async #readOther<T>(
    baseOffset: number,
    read: (window: SegmentWindow) => Promise<T>,
  ): Promise<T | undefined> {
    const { disk, directory } = this.#options;
    const length = await disk.lengthOf(join(directory, segmentName(baseOffset)));
    if (length === undefined) return undefined;
    const { file, window } = await openWindow(disk, directory, baseOffset);
    try {
      return await read(window);
    } finally {
      await file.close();
    }
  }

  /** Creates the file if it is missing, because the caller knows that the segment existed. */
  async #open(): Promise<DiskFile> {
    const { disk, directory } = this.#options;
    const path = join(directory, segmentName(this.#baseOffset));
    try {
      return await disk.open(path, 'write');
    } catch (error) {
      const missing = error instanceof DiskError && error.systemCode === 'ENOENT';
      if (!missing) throw error;
    }
    const file = await disk.open(path, 'create');
    await disk.syncDirectory(directory);
    return file;
  }

  async #windowOn(file: DiskFile): Promise<SegmentWindow> {
    const end = positionOf(this.#baseOffset, this.#endOffset);
    return new SegmentWindow(file, this.#baseOffset, Math.min(await file.length(), end));
  }

  /** From the segment's header or, if that is corrupt, from the end of the previous segment. */
  async #startOfSegment(file: DiskFile): Promise<Walk> {
    const baseOffset = this.#baseOffset;
    const decoded = await readSegmentHeader(await this.#windowOn(file));
    if (decoded.ok) {
      const { header } = decoded;
      const foreign = foreignness(header, this.#options);
      if (foreign !== undefined) throw corrupt(baseOffset, baseOffset, foreign);
      if (misplacement(header, baseOffset) === undefined) {
        const { chain, term } = header;
        return { end: { offset: baseOffset, chain, term, timeMs: 0 }, unproven: undefined };
      }
    }
    this.#headerIsCorrupt = true;
    const { origin, bases } = this.#options;
    const previous = bases.findLast((base) => base < baseOffset);
    if (previous === undefined) return { end: origin, unproven: undefined };
    const repairer = new SegmentRepairer(this.#options, previous);
    const walk = await repairer.run();
    this.ranges += repairer.ranges;
    this.bytes += repairer.bytes;
    this.created.push(...repairer.created);
    // After a segment that was created the caller begins again, with that as the previous one.
    const isDone = walk.unproven !== undefined || this.created.length > 0;
    if (isDone || walk.end?.offset === baseOffset) return walk;
    return this.#unproven(baseOffset, 'the batches before this segment are missing');
  }

  /** A file that ends before its last batch is as damaged as one with a bad header there. */
  #missingEnd({ offset }: Place): Damage | undefined {
    const isShort = this.#endOffset !== Infinity && offset < this.#endOffset;
    return isShort ? { type: 'header', reason: 'the file ends here' } : undefined;
  }

  /** Whether recovery can cut off the damage: only the end of a log that nobody else uses. */
  async #isTorn(window: SegmentWindow, { offset }: Place, damage: Damage): Promise<boolean> {
    if (this.#endOffset !== Infinity) return false;
    const { clusterId, durableEnd } = this.#options;
    const preallocation = new Preallocation(clusterId, this.#baseOffset);
    return (await judge(window, preallocation, offset, damage, durableEnd)) !== 'within';
  }

  async #repairAt(
    file: DiskFile,
    window: SegmentWindow,
    place: Place,
    damage: Damage,
  ): Promise<Unproven | undefined> {
    if (place.offset === this.#repairedAt) {
      const where = `${segmentName(this.#baseOffset)}, offset ${place.offset}`;
      throw new LogLogError(
        'DISK_FAILED',
        `${where}: ${damage.reason}, right after a repair; replace the disk`,
      );
    }
    this.#repairedAt = place.offset;
    // An intact header names the chain value after its batch, so other bytes cannot replace it.
    if (damage.type === 'body') this.#known.set(batchEnd(damage.header), damage.header.chain);
    const gap = {
      from: place,
      baseOffset: this.#baseOffset,
      segmentBytesMax: this.#options.segmentBytesMax,
      endOffset:
        this.#endOffset === Infinity ? offsetAt(this.#baseOffset, window.length) : this.#endOffset,
      compare: (reached: Place) => this.#compare(window, reached),
    };
    for (;;) {
      const proof = await prove(this.#options.donor, gap);
      if (proof.type === 'unproven') {
        return this.#unproven(place.offset, damage.reason, proof).unproven;
      }
      if (proof.type === 'proven') {
        await this.#write(file, proof.batches);
        return undefined;
      }
      for (const { offset, chain } of proof.waypoints) this.#known.set(offset, chain);
    }
  }

  /** Compares a place that a donor's batches lead to with what this disk has there. */
  async #compare(window: SegmentWindow, place: Place): Promise<ChainMatch> {
    const known = this.#known.get(place.offset);
    if (known !== undefined) return known === place.chain ? 'same' : 'different';
    const follows =
      place.offset === this.#nextBase
        ? await this.#readOther(place.offset, (next) => this.#batchFollows(next, place))
        : await this.#batchFollows(window, place);
    return follows === true ? 'same' : 'unknown';
  }

  async #batchFollows(window: SegmentWindow, place: Place): Promise<boolean> {
    const { baseOffset } = window;
    const bytes = await window.bytesAt(positionOf(baseOffset, place.offset), headerBytes);
    const decoded = decodeHeader(bytes);
    const { segmentBytesMax } = this.#options;
    if (!decoded.ok) return false;
    return misfit(decoded.header, bytes, place, baseOffset, segmentBytesMax) === undefined;
  }

  async #write(file: DiskFile, batches: readonly ProvenBatch[]): Promise<void> {
    for (const baseOffset of new Set(batches.map((proven) => proven.baseOffset))) {
      const inSegment = batches.filter((proven) => proven.baseOffset === baseOffset);
      const [first] = inSegment;
      if (first === undefined) continue;
      const parts = inSegment.flatMap(({ batch }) => [batch.headerBytes, batch.body]);
      if (baseOffset === this.#baseOffset) {
        const position = positionOf(baseOffset, first.before.offset);
        // The first header goes last, when all after it is durable. With the header first, a power
        // cut could leave it before a body that still shows preallocated space. That is what a
        // torn write looks like, so the next start would cut off acknowledged entries.
        await file.write(parts.slice(1), position + headerBytes);
        await file.write(parts.slice(0, 1), position);
      } else {
        await this.#create(first.before, parts);
      }
      for (const { length } of parts) this.bytes += length;
    }
    this.ranges += 1;
  }

  /** Creates a segment that was missing. */
  async #create(before: Place, parts: readonly Buffer[]): Promise<void> {
    const { disk, directory } = this.#options;
    const file = await disk.open(join(directory, segmentName(before.offset)), 'create');
    try {
      await file.write([this.#headerAfter(before), ...parts], 0);
    } finally {
      await file.close();
    }
    await disk.syncDirectory(directory);
    this.created.push(before.offset);
  }

  async #writeHeader(file: DiskFile, before: Place): Promise<void> {
    await file.write([this.#headerAfter(before)], 0);
    this.#headerIsCorrupt = false;
    this.ranges += 1;
    this.bytes += fileHeaderBytes;
  }

  #headerAfter({ offset, chain, term }: Place): Buffer {
    const { clusterId, segmentBytesMax } = this.#options;
    return encodeSegmentHeader({ clusterId, segmentBytesMax, baseOffset: offset, chain, term });
  }

  /** Checks the end of the segment. If that is final, also repairs the file's length and index. */
  async #finish(file: DiskFile, place: Place, index: SegmentIndex): Promise<Walk> {
    const { offset } = place;
    const known = this.#known.get(offset);
    if (known !== undefined && known !== place.chain) {
      return this.#unproven(offset, 'the chain value differs from the one that follows');
    }
    if (offset === this.#nextBase) {
      const length = positionOf(this.#baseOffset, offset);
      if ((await file.length()) > length) {
        await file.truncate(length);
        this.ranges += 1;
      }
      await this.#repairIndex(index, offset);
    }
    return { end: place, unproven: undefined };
  }

  async #repairIndex(index: SegmentIndex, endOffset: number): Promise<void> {
    const { disk, directory } = this.#options;
    const saved = await loadIndex(disk, directory, this.#baseOffset, endOffset);
    if (saved?.encode(endOffset).equals(index.encode(endOffset)) === true) return;
    try {
      await saveIndex(withoutWaiting(disk), directory, index, endOffset);
      await disk.syncDirectory(directory);
    } catch (error) {
      // A full disk is no reason to fail: readers of a segment without an index scan it.
      if (!(error instanceof DiskError) || !error.noSpace) throw error;
    }
  }

  #unproven(offset: number, reason: string, doubt: Doubt = noDoubt): Walk {
    const where = { baseOffset: this.#baseOffset, nextBase: this.#nextBase, offset };
    const message = `${reason}, and no peer has a verifiable copy`;
    const { unanswered, lostElsewhere } = doubt;
    const corruption = new Corruption('within', where, message);
    return { end: undefined, unproven: { corruption, unanswered, lostElsewhere } };
  }
}
