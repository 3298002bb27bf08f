/** Donors, damaged logs, and ways to open them, for the tests of repairs. */
import type { Test } from 'tap';
import type { Batch } from '../../../proto/batch.js';
import { batchEnd, buildBatch, sumsOf } from '../../../proto/batch.js';
import { LogLogError } from '../../../proto/errors.js';
import type { Disk } from '../../../server/disk/disk.js';
import { LogRepair, repairClosedLog } from '../../../server/repair/log-repair.js';
import type { Unproven } from '../../../server/repair/segment-repair.js';
import type { RepairSource } from '../../../server/repair/log-repair.js';
import type { Donor } from '../../../server/repair/proof.js';
import type { Log } from '../../../server/log/log.js';
import { Corruption } from '../../../server/log/corruption.js';
import type { Place } from '../../../server/log/scan.js';
import { positionOf, segmentName, segmentsIn } from '../../../server/log/segment.js';
import type { OpenedLog } from '../log/log-fixture.js';
import { Batches, clusterId, directory, genesis, openLog } from '../log/log-fixture.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';

export const options = { segmentBytesMax: 16 * 1024, preallocateBytes: 2048 };

/** The batches of a source, with any gaps; 'silent' never answers, 'lost' has lost every batch. */
type Source = readonly Batch[] | 'silent' | 'lost';

export class TestDonor implements Donor {
  requests = 0;
  readonly #sources: readonly (ReadonlyMap<number, Batch> | 'silent' | 'lost')[];

  constructor(...sources: readonly Source[]) {
    this.#sources = sources.map((source) =>
      typeof source === 'string'
        ? source
        : new Map(source.map((batch) => [batch.header.offset, batch] as const)),
    );
  }

  async batchesFrom(source: number, offset: number, bytesMax: number) {
    const held = this.#sources[source];
    if (held === undefined) return undefined;
    this.requests += 1;
    if (held === 'silent') throw new LogLogError('UNAVAILABLE', 'no answer');
    if (held === 'lost') throw new LogLogError('DATA_CORRUPT', 'it is lost here too');
    const found: Batch[] = [];
    for (let batch = held.get(offset); batch !== undefined;) {
      const end = batchEnd(batch.header);
      if (found.length > 0 && end - offset > bytesMax) break;
      found.push(batch);
      batch = held.get(end);
    }
    return Promise.resolve(found);
  }
}

/** Has a running log repaired from `source`. */
export function repairFrom(
  disk: Disk,
  log: Log,
  source: RepairSource,
  { segmentBytesMax } = options,
): LogRepair {
  const segments = segmentsIn(directory);
  const repair = new LogRepair({
    disk,
    directory: segments,
    clusterId,
    segmentBytesMax,
    log,
    source,
  });
  log.repairWith(repair);
  return repair;
}

/** A donor that has the whole log. */
export function copyOf({ batches }: ClosedLog): TestDonor {
  return new TestDonor(batches.all);
}

/** Another batch of the same length, with correct checksums. */
export function forged({ header, body }: Batch, previous: Batch | undefined): Batch {
  const other = Buffer.from(body);
  other.writeUInt8(other.readUInt8(body.length - 1) ^ 1, body.length - 1);
  return buildBatch({ ...header, ...sumsOf(other) }, other, previous?.header.chain ?? header.chain);
}

export interface ClosedLog {
  readonly disk: MemoryDisk;
  readonly batches: Batches;
  readonly bases: readonly number[];
}

/** A log that was closed cleanly; a long one has several segments. */
export async function closedLog(
  count: number,
  entryBytesMax: number,
  { seed = 1, ...other }: { seed?: number; segmentBytesMax?: number } = {},
): Promise<ClosedLog> {
  const disk = new MemoryDisk();
  const batches = new Batches(seed);
  const { log } = await openLog(disk, { ...options, ...other });
  log.append(batches.many(count, entryBytesMax));
  await log.close();
  return { disk, batches, bases: await basesOn(disk) };
}

export async function basesOn(disk: Disk): Promise<number[]> {
  const names = await disk.list(`${directory}/log`);
  return names.filter((name) => name.endsWith('.segment')).map((name) => parseInt(name, 10));
}

export function pathOf(baseOffset: number): string {
  return `${directory}/log/${segmentName(baseOffset)}`;
}

export function baseOf({ bases }: ClosedLog, offset: number): number {
  return bases.findLast((base) => base <= offset) ?? 0;
}

export async function write(disk: Disk, path: string, bytes: Buffer, position: number) {
  const file = await disk.open(path, 'write');
  await file.write([bytes], position);
  await file.close();
}

export async function truncate(disk: Disk, path: string, length: number): Promise<void> {
  const file = await disk.open(path, 'write');
  await file.truncate(length);
  await file.close();
}

/** The files of the intact log, without preallocated space. */
export function intactFiles({ disk, batches, bases }: ClosedLog): Map<string, Buffer> {
  return new Map(
    bases.map((base, i) => {
      const end = positionOf(base, bases[i + 1] ?? batches.endOffset);
      return [pathOf(base), disk.contentOf(pathOf(base)).subarray(0, end)];
    }),
  );
}

/** The files that differ from those of the intact log. */
export async function differences(log: ClosedLog, disk: MemoryDisk): Promise<string[]> {
  const names = (await basesOn(disk)).map(pathOf);
  const wrong = [...intactFiles(log)].filter(([path, intact], i) => {
    if (!names.includes(path)) return true;
    const content = disk.contentOf(path);
    const isLast = i === log.bases.length - 1;
    return !(isLast ? content.subarray(0, intact.length) : content).equals(intact);
  });
  return wrong.map(([path]) => path);
}

export type Opening =
  | { readonly type: 'opened'; readonly opened: OpenedLog; readonly ranges: number }
  | { readonly type: 'tail'; readonly corruption: Corruption }
  | { readonly type: 'unproven'; readonly unproven: Unproven };

/** Opens the log as a node does, repairing it from the donor. */
export async function openRepaired(
  disk: Disk,
  donor: Donor,
  {
    start = genesis,
    segmentBytesMax = options.segmentBytesMax,
  }: {
    start?: Place;
    segmentBytesMax?: number;
  } = {},
): Promise<Opening> {
  for (let ranges = 0; ;) {
    try {
      const opened = await openLog(disk, { ...options, segmentBytesMax }, start);
      return { type: 'opened', opened, ranges };
    } catch (error) {
      if (!(error instanceof Corruption)) throw error;
      if (error.kind === 'tail') return { type: 'tail', corruption: error };
      const format = { clusterId, segmentBytesMax };
      const places = { origin: genesis, known: start };
      const report = await repairClosedLog(disk, directory, format, donor, places, error);
      if (report.unproven !== undefined) return { type: 'unproven', unproven: report.unproven };
      ranges += report.ranges;
    }
  }
}

/** Throws if the donor cannot repair the log. */
export async function repairedLog(disk: Disk, donor: Donor): Promise<OpenedLog> {
  const opening = await openRepaired(disk, donor);
  if (opening.type !== 'opened') throw new Error(`the log is not repaired: ${opening.type}`);
  return opening.opened;
}

/** All bytes of an open log, which is closed afterwards. */
export async function bytesHeld({ log }: OpenedLog): Promise<Buffer> {
  const pages: Buffer[] = [];
  for (let at = 0; at < log.durableOffset;) {
    const page = await log.read(at, 2 ** 20, log.durableOffset);
    pages.push(page.bytes);
    at = page.next;
  }
  await log.close();
  return Buffer.concat(pages);
}

/** Checks that a copy of the log can restore all bytes and files of the disk. */
export async function isRestored(t: Test, log: ClosedLog, disk: MemoryDisk): Promise<void> {
  const held = await bytesHeld(await repairedLog(disk, copyOf(log)));
  if (!held.equals(log.batches.bytes)) t.fail(`${held.length} bytes, or others`);
  if ((await differences(log, disk)).length > 0) t.fail('other files');
}
