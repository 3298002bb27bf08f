/**
 * The file with which `restore` resumes. It is written before the first named log is restored, and removed
 * after the last. Nodes of every release ignore a file with its suffix.
 */
import { join } from 'node:path';
import type { Disk } from '../disk/disk.js';
import { encodeEnvelope, readEnvelope, replaceFile } from '../disk/json-file.js';
import type { Catalogue } from '../log/catalogue.js';
import type { Restored } from './archive-restore.js';

export type RestoreResult = Restored | Pick<Restored, 'endOffset'>;

export interface RestoreProgress {
  /** The arguments that decide what is restored, as they are shown in messages. */
  readonly command: string;
  /** What `--until` meant at first. An age would otherwise restore each attempt to another time. */
  readonly untilMs: number | null;
  /** The keys of the unregistered replicas that the directory had before. Their origin is unknown. */
  readonly earlierKeys: readonly string[];
  /** The remaining fields describe the restored default log. */
  readonly restored: RestoreResult;
  readonly lastTerm: number;
  readonly catalogue: Catalogue;
  /** Whether it still has the state of the machines, so that a migration can create the reserved log again. */
  readonly hasMachines?: boolean;
}

const fileName = 'restore.unfinished';
const format = { kind: 'restore', version: 1 } as const;

export function saveProgress(disk: Disk, data: string, progress: RestoreProgress): Promise<void> {
  return replaceFile(disk, data, fileName, [encodeEnvelope(format, progress)]);
}

/** The envelope checks the version and a checksum. Throws DATA_CORRUPT and FORMAT_UNKNOWN. */
export async function loadProgress(disk: Disk, data: string): Promise<RestoreProgress | undefined> {
  const progress = (await readEnvelope(disk, join(data, fileName), format)) as
    RestoreProgress | undefined;
  // Releases before 0.13.0 stored the flag that is now the default.
  return progress && { ...progress, command: progress.command.replace(/ --all(?= |$)/, '') };
}

export async function removeProgress(disk: Disk, data: string): Promise<void> {
  const path = join(data, fileName);
  if ((await disk.lengthOf(path)) === undefined) return;
  await disk.remove(path);
  await disk.syncDirectory(data);
}
