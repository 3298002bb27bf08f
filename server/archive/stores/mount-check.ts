/**
 * Refuses to begin a file archive where its volume may be missing. The archive would hold the only copy of evicted entries
 * on the local disk, and an earlier cluster on the volume would go unnoticed.
 */
import { readdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { disposableVariable } from '../../../common/disposable-data.js';
import { isOnOverlay } from '../../../common/file-system-space.js';
import { shellWord } from '../../../common/shell-commands.js';
import { LogLogError } from '../../../proto/errors.js';
import { attempt, unlessMissing } from '../../disk/system-errors.js';
import { ObjectNames } from '../object-names.js';

/** Throws CONFIG_INVALID, or a DiskError. A directory that already holds an archive is accepted. */
export async function checkMounted(root: string): Promise<void> {
  const { path, names } = await nearestDirectory(root);
  if (path === root && names.some((name) => ObjectNames.of(`${name}/0/`) !== undefined)) return;
  const isDisposable = process.env[disposableVariable] !== undefined;
  if (process.env['NODE_ENV'] === 'production' && !isDisposable && (await isOnOverlay(path)))
    throw new LogLogError(
      'CONFIG_INVALID',
      `NODE_ENV is production, and the new archive ${root} is not on a volume, so it would be lost with its container; ` +
        'mount a volume there, or set archive (--archive, LOGLOG_ARCHIVE) to one',
    );
  if (names.length > 0 || (await isMountPoint(path))) return;
  throw new LogLogError(
    'CONFIG_INVALID',
    `the volume of the new archive ${root} may not be mounted, because ${path} is empty and nothing is mounted on it; ` +
      `mount the volume, or if the archive belongs on this file system, run: touch ${shellWord(join(path, '.keep'))}`,
  );
}

async function nearestDirectory(
  path: string,
): Promise<{ readonly path: string; readonly names: readonly string[] }> {
  // On Windows, even the top of a path can be missing.
  const read = dirname(path) === path ? attempt : unlessMissing;
  const names = await read(`list ${path}`, readdir(path));
  return names === undefined ? nearestDirectory(dirname(path)) : { path, names };
}

async function isMountPoint(path: string): Promise<boolean> {
  // Not `dirname`, because the path may be a symbolic link.
  const both = Promise.all([stat(path, { bigint: true }), stat(`${path}/..`, { bigint: true })]);
  const [own, parent] = await attempt(`stat ${path}`, both);
  return own.dev !== parent.dev || own.ino === parent.ino;
}
