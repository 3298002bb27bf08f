/**
 * Finds damage in an existing backup without reading all of it. Every run checks that the segments have no gap, and verifies
 * the content of a share of them. Opening the log has already verified its base and its last segment.
 */
import { join } from 'node:path';
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { asCount, encodeEnvelope, readEnvelope, replaceFile } from '../disk/json-file.js';
import { scanBatches } from '../log/scan.js';
import { corrupt, foreignness, positionOf, segmentName, segmentsIn } from '../log/segment.js';
import { listSegments, openWindow, readSegmentHeader } from '../log/segment-files.js';
import type { LogFiles } from '../replica/store.js';

/** Any this many consecutive successful runs verify every segment. */
export const scrubRuns = 16;

/** The file holds the number of the next share. It advances only after a clean check, so damage fails every later run too. */
const fileName = 'scrub';
const format = { kind: 'scrub', version: 1 } as const;

/** The caller holds the lock. Throws DATA_CORRUPT. */
export async function checkBackup(files: LogFiles): Promise<void> {
  const { disk, directory } = files;
  const segments = segmentsIn(directory);
  const bases = await listSegments(disk, segments);
  if (bases.length < 2) return;
  const share = await loadShare(disk, directory);
  for (const [index, baseOffset] of bases.entries()) {
    const nextBase = bases[index + 1];
    if (nextBase === undefined) break;
    const length = await disk.lengthOf(join(segments, segmentName(baseOffset)));
    if (length !== positionOf(baseOffset, nextBase)) {
      const reason = `the next segment begins at offset ${nextBase}, so a file is missing or has the wrong length`;
      throw corrupt(baseOffset, baseOffset, reason);
    }
    if (index % scrubRuns === share) await verifySegment(files, baseOffset);
  }
  await replaceFile(disk, directory, fileName, [encodeEnvelope(format, (share + 1) % scrubRuns)]);
}

/** Adds the remedy to an error about the content of a backup. The backup is kept, because it may have trimmed entries. */
export function withDamageAdvice(error: unknown, directory: string): unknown {
  if (!isCorruption(error)) return error;
  const message = `the backup in ${directory} is damaged: ${error.message}; move the whole backup aside, and repeat the command to take a new one`;
  return new LogLogError('DATA_CORRUPT', message, { cause: error });
}

export function isCorruption(error: unknown): error is LogLogError {
  return error instanceof LogLogError && error.code === 'DATA_CORRUPT';
}

async function loadShare(disk: Disk, directory: string): Promise<number> {
  const path = join(directory, fileName);
  try {
    return asCount((await readEnvelope(disk, path, format)) ?? 0, path);
  } catch (error) {
    if (isCorruption(error)) return 0;
    throw error;
  }
}

async function verifySegment(files: LogFiles, baseOffset: number): Promise<void> {
  const { file, window } = await openWindow(files.disk, segmentsIn(files.directory), baseOffset);
  try {
    const decoded = await readSegmentHeader(window);
    if (!decoded.ok) throw corrupt(baseOffset, baseOffset, decoded.reason);
    const foreign = foreignness(decoded.header, files.format);
    if (foreign !== undefined) throw corrupt(baseOffset, baseOffset, foreign);
    const { chain, term } = decoded.header;
    const start = { offset: baseOffset, chain, term, timeMs: 0 };
    const { place, damage } = await scanBatches(
      window,
      files.format.segmentBytesMax,
      start,
      () => {},
    );
    if (damage !== undefined) throw corrupt(baseOffset, place.offset, damage.reason);
  } finally {
    await file.close();
  }
}
