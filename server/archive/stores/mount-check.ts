/**
 * Refuses to begin a file archive where its volume may be missing. The disk of one node would hold the only copy of evicted
 * entries, and an earlier cluster on the volume would go unnoticed. A mount point can be missing, empty or not empty, so
 * only the operator can tell it from a local directory.
 */
import { readdir, realpath, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve, sep } from 'node:path';
import { disposableVariable } from '../../../common/disposable-data.js';
import { isOnOverlay } from '../../../common/file-system-space.js';
import { shellWord } from '../../../common/shell-commands.js';
import { LogLogError } from '../../../proto/errors.js';
import { attempt, unlessMissing } from '../../disk/system-errors.js';
import { ObjectNames } from '../object-names.js';

/** With this file in its directory, the operator confirms the place of an archive. */
const confirmation = '.keep';

/** Throws CONFIG_INVALID, or a DiskError. A directory that already holds an archive is accepted. */
export async function checkMounted(root: string, dataDirectory: string): Promise<void> {
  if (process.env[disposableVariable] !== undefined) return;
  const names = (await unlessMissing(`list ${root}`, readdir(root))) ?? [];
  if (names.some((name) => ObjectNames.of(`${name}/0/`) !== undefined)) return;
  const path = await nearestDirectory(root);
  if (process.env['NODE_ENV'] === 'production' && (await isOnOverlay(path)))
    throw new LogLogError(
      'CONFIG_INVALID',
      `NODE_ENV is production, and the new archive ${root} is not on a volume, so it would be lost with its container; ` +
        'mount a volume there, or set archive (--archive, LOGLOG_ARCHIVE) to one',
    );
  if (names.includes(confirmation) || (await isTemporary(path))) return;
  const volume = await mountPointOf(path);
  const localPaths = [resolve(sep), await nearestDirectory(resolve(dataDirectory))];
  if (!(await Promise.all(localPaths.map(mountPointOf))).includes(volume)) return;
  const inRoot = (name: string): string => shellWord(join(root, name));
  throw new LogLogError(
    'CONFIG_INVALID',
    `the volume of the new archive ${root} may not be mounted, because that path is on the local file system ${volume}; ` +
      'mount the volume, or if the archive belongs on this file system and all nodes share it, run as the user of the node: ' +
      `mkdir -p -m 700 ${shellWord(root)} && echo '*' >> ${inRoot('.gitignore')} && touch ${inRoot(confirmation)}`,
  );
}

/** The real path of the nearest directory that exists. */
async function nearestDirectory(path: string): Promise<string> {
  // On Windows, even the top of a path can be missing.
  const read = dirname(path) === path ? attempt : unlessMissing;
  return (await read(`resolve ${path}`, realpath(path))) ?? nearestDirectory(dirname(path));
}

/** An archive in the system's temporary directory is not meant to last. */
async function isTemporary(path: string): Promise<boolean> {
  const temporary = await realpath(tmpdir()).catch(() => undefined);
  return temporary !== undefined && `${path}${sep}`.startsWith(`${temporary}${sep}`);
}

/** Compares paths and not only devices, because the volumes of a container can share one device. */
async function mountPointOf(path: string): Promise<string> {
  const parent = dirname(path);
  const both = Promise.all([stat(path, { bigint: true }), stat(parent, { bigint: true })]);
  const [own, above] = await attempt(`stat ${path}`, both);
  return parent === path || own.dev !== above.dev ? path : mountPointOf(parent);
}
