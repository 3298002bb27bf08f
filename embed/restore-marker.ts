/**
 * The file that keeps an application out of a directory until `loglog restore` has completed it. The command does not hold
 * the lock between its two parts, and a process manager may be restarting the application all the time.
 */
import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { LogLogError } from '../proto/errors.js';
import { replaceFile } from '../server/disk/json-file.js';
import { systemDisk } from '../server/disk/system-disk.js';

/** A directory that has only files with this ending counts as empty. */
const fileName = 'completion.unfinished';

/** The fields are set once all logs are written. */
export interface RestoreMarker<Result> {
  readonly request?: string;
  readonly result?: Result;
}

export async function saveMarker(directory: string, marker: RestoreMarker<unknown>): Promise<void> {
  await systemDisk.makeDirectory(directory, 'private');
  await replaceFile(systemDisk, directory, fileName, [Buffer.from(JSON.stringify(marker))]);
}

export async function loadMarker<Result>(
  directory: string,
): Promise<RestoreMarker<Result> | undefined> {
  const path = join(directory, fileName);
  return existsSync(path)
    ? (JSON.parse(await readFile(path, 'utf8')) as RestoreMarker<Result>)
    : undefined;
}

export async function removeMarker(directory: string): Promise<void> {
  if (!existsSync(join(directory, fileName))) return;
  await rm(join(directory, fileName));
  await systemDisk.syncDirectory(directory);
}

export function checkRestored(directory: string): void {
  if (!existsSync(join(directory, fileName))) return;
  const message = `the restore of data directory ${directory} is unfinished; wait for 'loglog restore', or repeat it`;
  throw new LogLogError('DIRECTORY_NOT_EMPTY', message);
}
