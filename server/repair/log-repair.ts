/**
 * Repairs a whole log from other nodes: before it can be opened, and while it runs. Where no node
 * can prove any more which bytes the log had, it can only be cut off.
 */
import { join } from 'node:path';
import type { Logger } from '../../common/logger.js';
import { withKind } from '../../common/logger.js';
import { assert, LogLogError } from '../../proto/errors.js';
import type { RepairCounters } from '../../proto/node-status.js';
import type { Disk } from '../disk/disk.js';
import { dropCheckpointsAfter } from '../log/checkpoint.js';
import type { Corruption } from '../log/corruption.js';
import type { Log } from '../log/log.js';
import type { SegmentRepair } from '../log/log-options.js';
import type { Place } from '../log/scan.js';
import type { SegmentFormat } from '../log/segment.js';
import { offsetAt, segmentName, segmentsIn } from '../log/segment.js';
import { listSegments } from '../log/segment-files.js';
import { applyTruncation, durableEndOf, TruncationRecord } from '../log/truncation.js';
import type { Donor } from './proof.js';
import { noDoubt } from './proof.js';
import type { KnownPlace, RepairOptions, Unproven } from './segment-repair.js';
import { SegmentRepairer } from './segment-repair.js';

export interface RepairReport extends RepairCounters {
  /** The base of the segment where the repair began. */
  readonly baseOffset: number;
  /** Base offsets of segments that were missing. */
  readonly created: readonly number[];
  /** The first place that no node could prove; the repair stopped there. */
  readonly unproven: Unproven | undefined;
}

/** What a running log is repaired from, and how far. */
export interface RepairSource {
  readonly donor: Donor;
  committedEnd(): KnownPlace;
  /** Called after every repair, also if it could not restore everything. */
  onRepaired(report: RepairReport): void;
}

export interface LogRepairOptions extends SegmentFormat {
  readonly disk: Disk;
  /** Where the segments are. */
  readonly directory: string;
  readonly log: Pick<Log, 'origin' | 'segments' | 'durableOffset' | 'segmentRepaired'>;
  readonly source: RepairSource;
}

/**
 * Repairs a log while it runs, one segment at a time. It writes beside the log's own writer, which
 * is safe before the committed end: nothing there is ever cut back or written again.
 */
export class LogRepair implements SegmentRepair {
  readonly #options: LogRepairOptions;
  /** By base offset: readers that find the same corruption share one repair. */
  readonly #running = new Map<number, Promise<RepairReport>>();
  #last: Promise<unknown> = Promise.resolve();
  #counters: RepairCounters = { ranges: 0, bytes: 0 };
  #closed = false;

  constructor(options: LogRepairOptions) {
    this.#options = options;
  }

  /** Since the log was opened. */
  get counters(): RepairCounters {
    return this.#counters;
  }

  /** Everything before this offset can be repaired. */
  get endOffset(): number {
    const { log, source } = this.#options;
    return Math.min(source.committedEnd().offset, log.durableOffset);
  }

  /** Throws as `repairSegment` does. */
  repair(baseOffset: number): Promise<RepairReport> {
    const running = this.#running.get(baseOffset);
    if (running !== undefined) return running;
    const repaired = this.#last
      .then(() => this.#repairNow(baseOffset))
      .finally(() => this.#running.delete(baseOffset));
    this.#running.set(baseOffset, repaired);
    this.#last = repaired.catch(() => undefined);
    return repaired;
  }

  /**
   * Undefined if the segment cannot be repaired: it begins after the committed end, or it was cut
   * off since the caller heard of it. Repairing it then would bring back entries that the cluster
   * has dropped.
   */
  optionsFor(baseOffset: number): RepairOptions | undefined {
    const { disk, directory, clusterId, segmentBytesMax, log, source } = this.#options;
    const { endOffset } = this;
    if (baseOffset >= endOffset || !log.segments.includes(baseOffset)) return undefined;
    return {
      disk,
      directory,
      clusterId,
      segmentBytesMax,
      donor: source.donor,
      bases: [...log.segments],
      known: [source.committedEnd()],
      origin: log.origin,
      endOffset,
    };
  }

  /** Does something to the segments while none of them is being repaired. */
  async exclusively(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => undefined);
    await done;
  }

  /** Waits for repairs that have begun. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#last;
  }

  async #repairNow(baseOffset: number): Promise<RepairReport> {
    if (this.#closed) throw new LogLogError('SHUTTING_DOWN', 'the log is closed');
    const options = this.optionsFor(baseOffset);
    if (options === undefined) return nothingRepaired(baseOffset);
    const report = await repairSegment(options, baseOffset);
    const { ranges, bytes } = this.#counters;
    this.#counters = { ranges: ranges + report.ranges, bytes: bytes + report.bytes };
    const { log, source } = this.#options;
    await log.segmentRepaired(baseOffset, report.created);
    source.onRepaired(report);
    return report;
  }
}

/**
 * Repairs the log that could not be opened because of `corruption`; it begins at `origin`, and was to
 * be read from `known` on. Opening it again tells whether all is well. Throws as `repairSegment` does.
 */
export async function repairClosedLog(
  disk: Disk,
  dataDirectory: string,
  { clusterId, segmentBytesMax }: SegmentFormat,
  donor: Donor,
  { origin, known }: { readonly origin: Place; readonly known: Place },
  corruption: Corruption,
): Promise<RepairReport> {
  assert(corruption.kind === 'within', 'a log that lost its end has nothing to prove it with');
  const directory = segmentsIn(dataDirectory);
  const bases = await listSegments(disk, directory);
  const durableEnd = await durableEndOf(disk, dataDirectory, clusterId);
  const format = { clusterId, segmentBytesMax, durableEnd };
  const report = await repairSegment(
    { ...format, disk, directory, donor, bases, known: [known], origin, endOffset: Infinity },
    corruption.baseOffset,
  );
  const inVain = report.ranges === 0 && report.unproven === undefined;
  return inVain ? { ...report, unproven: { corruption, ...noDoubt } } : report;
}

/**
 * Repairs a segment, and the missing ones that should follow it. Throws DATA_CORRUPT for a file of
 * another log, FORMAT_UNKNOWN, DISK_FAILED, and RESOURCE_EXHAUSTED if the disk has no room for a
 * missing file.
 */
async function repairSegment(options: RepairOptions, baseOffset: number): Promise<RepairReport> {
  const created: number[] = [];
  let [ranges, bytes] = [0, 0];
  for (let base: number | undefined = baseOffset; base !== undefined;) {
    const bases = [...options.bases, ...created].toSorted((left, right) => left - right);
    const repairer: SegmentRepairer = new SegmentRepairer({ ...options, bases }, base);
    const { unproven } = await repairer.run();
    ranges += repairer.ranges;
    bytes += repairer.bytes;
    created.push(...repairer.created);
    if (unproven !== undefined) return { baseOffset, ranges, bytes, created, unproven };
    // A gap may span several segments. All but the last one are complete.
    base = repairer.created.at(-1);
  }
  return { baseOffset, ranges, bytes, created, unproven: undefined };
}

export function nothingRepaired(baseOffset: number): RepairReport {
  return { baseOffset, ranges: 0, bytes: 0, created: [], unproven: undefined };
}

export function logRepair(logger: Logger, report: RepairReport): void {
  const { baseOffset, ranges, bytes, unproven } = report;
  if (ranges > 0)
    logger.warn(
      withKind('routine', { baseOffset, ranges, bytes }),
      'repaired the log from other nodes',
    );
  if (unproven === undefined) return;
  const { message: reason } = unproven.corruption;
  logger.error({ reason }, 'log corruption detected, and no other node can repair it now');
}

/**
 * Cuts off a closed log at `offset`, where a batch begins. The caller has made the node a new
 * incarnation before, durably: the old one promised to keep what is cut off here. A crash leaves
 * the log unchanged, or the next start finishes the cut. Throws DATA_CORRUPT and DiskError.
 */
export async function cutTail(
  disk: Disk,
  dataDirectory: string,
  clusterId: string,
  offset: number,
): Promise<void> {
  await dropCheckpointsAfter(disk, dataDirectory, offset);
  const directory = segmentsIn(dataDirectory);
  const endOffset = await endOfFiles(disk, directory);
  const record = await TruncationRecord.open(disk, dataDirectory);
  try {
    if (offset < endOffset) {
      const truncation = { offset, endOffset };
      await record.write(truncation);
      await applyTruncation(disk, directory, clusterId, truncation);
    }
    // Even if the files end here already, a durable end or a segment beyond them must cease to count.
    await record.clear(offset);
  } finally {
    await record.close();
  }
}

/** No file has bytes after this offset. */
async function endOfFiles(disk: Disk, directory: string): Promise<number> {
  let end = 0;
  for (const baseOffset of await listSegments(disk, directory)) {
    const length = await disk.lengthOf(join(directory, segmentName(baseOffset)));
    end = Math.max(end, baseOffset + 1, offsetAt(baseOffset, length ?? 0));
  }
  return end;
}
