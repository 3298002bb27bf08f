/**
 * The file `cut` at the top of a backup. It has the ends of all logs at the last successful run, and replacing it commits a run.
 * A mark is a copy of that file in another directory of the backup, and holds only while the two are equal.
 */
import { join } from 'node:path';
import type { Chain } from '../../proto/batch.js';
import type { CutEnd } from '../../proto/logs.js';
import type { Disk } from '../disk/disk.js';
import { encodeEnvelope, readEnvelope, replaceFile } from '../disk/json-file.js';
import { readWhole } from '../log/log-directory.js';

export const cutFileName = 'cut';
const format = { kind: 'cut', version: 1 } as const;

export interface CopiedEnd extends CutEnd {
  /** Where the copy began. One that begins later can lack the snapshots that the log had at `end`. */
  readonly firstOffset: number;
  readonly chain: Chain;
  /** When the last batch before `end` was written. */
  readonly timeMs: number;
}

export interface BackupCut {
  readonly logs: readonly CopiedEnd[];
}

/**
 * - `commits-with`: This staged copy replaces the one around it.
 * - `ahead-of`: A run has ended without a cut, and has added entries to this log.
 */
export type Mark = 'commits-with' | 'ahead-of';

/** The envelope checks the version and a checksum. Throws DATA_CORRUPT and FORMAT_UNKNOWN. */
export async function loadCut(disk: Disk, directory: string): Promise<BackupCut | undefined> {
  return (await readEnvelope(disk, join(directory, cutFileName), format)) as BackupCut | undefined;
}

export function saveCut(disk: Disk, directory: string, cut: BackupCut): Promise<void> {
  return replaceFile(disk, directory, cutFileName, [encodeEnvelope(format, cut)]);
}

export function saveMark(disk: Disk, directory: string, mark: Mark, cut: BackupCut): Promise<void> {
  return replaceFile(disk, directory, mark, [encodeEnvelope(format, cut)]);
}

/** Whether `directory` has a mark for the current cut of `backup`. */
export async function hasMark(
  disk: Disk,
  directory: string,
  mark: Mark,
  backup: string,
): Promise<boolean> {
  const [own, current] = [join(directory, mark), join(backup, cutFileName)];
  for (const path of [own, current]) if ((await disk.lengthOf(path)) === undefined) return false;
  return (await readWhole(disk, own)).equals(await readWhole(disk, current));
}
