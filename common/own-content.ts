/**
 * Recognizes the directories that LogLog has written, whose mode and ignore file it may change. A mistaken path, such as that
 * of a project, must stay as it is. Common names prove nothing, and whatever cannot be read counts as foreign.
 */
import { closeSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { unlessFailed } from './held-path.js';
import { isPlaceholder } from './ignore-file.js';

/** An archive writes an object to its root under a name with this prefix, and then renames it. */
export const unfinishedPrefix = '.unfinished-';

/** What LevelDB and machine/level create in the directory of a store. */
export const storeEntry =
  /^(\d{6,}\.(ldb|sst|log|dbtmp)|MANIFEST-\d+|CURRENT|LOCK|LOG(\.old)?|index(\.new)?|kept-\d+|opened|unverified|values|rewrite|shards)$/;

/** Covers both slots of an identity file, either of which may be unused. */
const headBytes = 16 * 2 ** 10;

/** Whether the directory is a data directory, a backup, a store or an archive. */
export function hasOwnData(directory: string): boolean {
  return [isDataDirectory, isBackup, isStore, isArchive].some((test) => test(directory));
}

/** A backup of only named logs has no manifest of its own. */
export function isBackup(directory: string): boolean {
  if (hasManifest(directory)) return true;
  const names = namesIn(directory).filter((name) => !/^lock(\.|$)/.test(name));
  return names.join() === 'logs' && hasOnly(join(directory, 'logs'), hasManifest);
}

/** The topmost directories in `root` that have nothing but archived logs. Another program may also use `logs`. */
export function archiveDirectoriesIn(root: string): string[] {
  const logs = join(root, 'logs');
  const named = hasOnly(logs, isLogArchive) ? [logs] : pathsIn(logs).filter(isLogArchive);
  const clusters = namesIn(root).filter((name) => isClusterArchive(root, name));
  return [...clusters.map((name) => join(root, name)), ...named];
}

function isDataDirectory(directory: string): boolean {
  return headOf(join(directory, 'identity')).includes('LLid');
}

/** Another program's LevelDB has neither the marker nor the index. */
function isStore(directory: string): boolean {
  const names = namesIn(directory);
  const isMarked = names.includes('opened') || names.includes('index');
  return isMarked && names.includes('CURRENT') && names.every((name) => storeEntry.test(name));
}

function isArchive(directory: string): boolean {
  const logs = join(directory, 'logs');
  const names = namesIn(directory);
  if (names.includes('logs') && !hasOnly(logs, isLogArchive)) return false;
  return hasOnlyClusters(
    directory,
    names.filter((name) => name !== 'logs'),
  );
}

function isLogArchive(directory: string): boolean {
  return hasOnlyClusters(directory, namesIn(directory));
}

function hasOnlyClusters(directory: string, entries: readonly string[]): boolean {
  const names = entries.filter((name) => !name.startsWith(unfinishedPrefix));
  // A crash can leave the directory of a cluster without a manifest.
  return names.every(isClusterId) && names.some((name) => isClusterArchive(directory, name));
}

function isClusterId(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name);
}

/** Content-addressed stores have such names too, but no lineage with a manifest. */
function isClusterArchive(parent: string, name: string): boolean {
  return isClusterId(name) && pathsIn(join(parent, name)).some(hasManifest);
}

/** Tests the first line of the file that server/log/backup-manifest.ts writes. */
function hasManifest(directory: string): boolean {
  return /^loglog backup \d+ [0-9a-f]{8}\n/.test(headOf(join(directory, 'backup')));
}

/** False for an empty directory. */
function hasOnly(directory: string, test: (path: string) => boolean): boolean {
  const paths = pathsIn(directory);
  return paths.length > 0 && paths.every((path) => test(path));
}

function namesIn(directory: string): string[] {
  return (unlessFailed(() => readdirSync(directory)) ?? []).filter((name) => !isPlaceholder(name));
}

function pathsIn(directory: string): string[] {
  return namesIn(directory).map((name) => join(directory, name));
}

/** Empty for anything but a readable file. */
function headOf(path: string): string {
  const read = (): string => {
    if (!statSync(path).isFile()) return '';
    const descriptor = openSync(path, 'r');
    try {
      const bytes = Buffer.alloc(headBytes);
      return bytes.toString('latin1', 0, readSync(descriptor, bytes));
    } finally {
      closeSync(descriptor);
    }
  };
  return unlessFailed(read) ?? '';
}
