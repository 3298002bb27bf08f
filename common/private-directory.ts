/** Creates the top directory of data, a backup, an archive or certificates, and keeps it from other users and Git. */
import type { Stats } from 'node:fs';
import { constants, existsSync } from 'node:fs';
import { chmod, mkdir, readFile } from 'node:fs/promises';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { isIgnored, isOpenToOthers, otherBits, otherWriteBit } from './creation-mode.js';
import { dataDirectoryAbove, makeDirectories } from './directories.js';
import { lstat, readdir, stat } from './file-calls.js';
import { openHandle, writeAll } from './file-handle.js';
import { assignOwner, preserveOwner } from './file-owner.js';
import { ignoreFileName, isPlaceholder } from './ignore-file.js';
import { archiveDirectoriesIn, hasOwnData, isBackup } from './own-content.js';
import { systemCodeOf } from './system-codes.js';

const stickyBit = 0o1000;

/** Whether LogLog has written a directory with these entries, which exclude placeholders. */
type OwnershipTest = (path: string, names: readonly string[]) => boolean;

/**
 * Only its owner can enter a new directory, and Git ignores its content. The same holds for an existing one that is empty or
 * has LogLog's data, except that its group keeps its access. Any other directory is left as it is.
 */
export async function createPrivateDirectory(path: string, isOwn?: OwnershipTest): Promise<void> {
  await makePrivateDirectories(path, isOwn);
}

/** Like `createPrivateDirectory`, but returns the first directory that is new. Missing parents get the default mode. */
export async function makePrivateDirectories(
  given: string,
  isOwn: OwnershipTest = hasOwnData,
): Promise<string | undefined> {
  const path = resolve(given);
  const existing = await stat(path).catch(() => undefined);
  if (existing?.isDirectory()) {
    // A full or read-only disk must not prevent a start, and the next start tries again.
    await protectExisting(path, existing, isOwn).catch(() => undefined);
    return undefined;
  }
  const firstParent = await makeDirectories(dirname(path));
  try {
    await mkdir(path, { mode: 0o700 });
  } catch (error) {
    if (systemCodeOf(error) !== 'EEXIST') throw error;
    // Another process has created it meanwhile. For a file, the separator makes this fail with ENOTDIR.
    await stat(path + sep);
    return firstParent;
  }
  assignOwner(path);
  await addRules(path, ['*']);
  return firstParent ?? path;
}

/** A store inside a data directory is protected by that directory, which a group of users may share. */
export async function createStoreDirectory(path: string): Promise<void> {
  if (dataDirectoryAbove(path) === undefined) await createPrivateDirectory(path);
  else await makeDirectories(path);
}

/** Protects LogLog's own subdirectories, which an earlier release left exposed, if the root of the archive stays as it is. */
export async function closeArchiveContent(root: string): Promise<void> {
  const isOpen = (stats?: Stats): stats is Stats =>
    stats?.isDirectory() === true && isOpenToOthers(stats);
  const isRootOpen = isOpen(await stat(root).catch(() => undefined));
  if (!isRootOpen && isIgnored(root)) return;
  const paths = archiveDirectoriesIn(root);
  // Another program may begin to use `logs` later.
  const logs = paths.includes(join(root, 'logs')) ? await readdir(join(root, 'logs')) : [];
  const names = paths.map((path) => relative(root, path)).filter((name) => name !== 'logs');
  await keepFromGit(root, [...names, ...logs.map((name) => join('logs', name))]);
  for (const path of isRootOpen ? paths : []) {
    const stats = await lstat(path).catch(() => undefined);
    if (isOpen(stats)) await close(path, stats);
  }
}

/** Denies other users access to those of the files that exist. */
export async function closeFiles(paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    const stats = await stat(path).catch(() => undefined);
    if (stats?.isFile() && isOpenToOthers(stats)) await close(path, stats);
  }
}

/**
 * Adds rules for LogLog's own paths to the ignore file of a directory with other content. A name that ends with `*` is a prefix.
 * Never rejects, because the file may belong to another user.
 */
export async function keepFromGit(directory: string, names: readonly string[]): Promise<void> {
  for (let path = resolve(directory); path !== dirname(path); path = dirname(path))
    // A repository inside an ignored directory does not inherit the rule.
    if (isIgnored(path)) return;
    else if (existsSync(join(path, '.git'))) break;
  const text = await readFile(join(directory, ignoreFileName), 'utf8').catch(() => '');
  const known = new Set(text.split(/\r?\n/));
  const rules = names.map(ruleFor).filter((rule) => !known.has(rule));
  if (rules.length > 0) await addRules(directory, rules).catch(() => undefined);
}

function ruleFor(name: string): string {
  const escaped = name.replaceAll(sep, '/').replaceAll(/[\\?[ ]|\*(?!$)/g, '\\$&');
  return `/${escaped.replaceAll(/[\r\n]/g, '?')}`;
}

async function protectExisting(path: string, stats: Stats, isOwn: OwnershipTest): Promise<void> {
  const wasIgnored = isIgnored(path);
  // The ignore file shows that a backup has been private, so the operator has shared it since.
  if (wasIgnored && (!isOpenToOthers(stats) || isBackup(path))) return;
  const names = (await readdir(path)).filter((name) => !isPlaceholder(name));
  if (names.length > 0 && !isOwn(path, names)) return;
  if (isOpenToOthers(stats)) await excludeOthers(path, stats, names);
  if (wasIgnored) return;
  await addRules(path, ['*']);
}

/** If the directory must stay open, its content is closed instead. creation-mode.ts does so for later content. */
async function excludeOthers(path: string, stats: Stats, names: readonly string[]): Promise<void> {
  const content = new Map<string, Stats>();
  for (const each of names.map((name) => join(path, name))) {
    const found = await lstat(each).catch(() => undefined);
    if (found?.isFile() || found?.isDirectory()) content.set(each, found);
  }
  const isOwn = ({ uid }: Stats): boolean => uid === process.geteuid?.();
  // Users may depend on a directory that all can write, such as /dev/shm or the bind mount of a container.
  const isUsedByOthers =
    (stats.mode & otherWriteBit) !== 0 &&
    ((stats.mode & stickyBit) !== 0 || ![stats, ...content.values()].every(isOwn));
  if (!isUsedByOthers && (await close(path, stats))) return;
  for (const [each, found] of content)
    if (isOwn(found) && isOpenToOthers(found)) await close(each, found);
}

/** Returns false if the path belongs to another user, or its file system has fixed modes. */
function close(path: string, stats: Stats): Promise<boolean> {
  return chmod(path, closedMode(stats)).then(
    () => true,
    () => false,
  );
}

function closedMode({ mode }: Stats): number {
  return mode & 0o7777 & ~otherBits;
}

/** Keeps the lines of an existing file, which may be in Git. Several processes may append at once. */
async function addRules(directory: string, rules: readonly string[]): Promise<void> {
  const { O_WRONLY, O_CREAT, O_APPEND, O_NOFOLLOW } = constants;
  const path = join(directory, ignoreFileName);
  const stopPreserving = preserveOwner(directory, directory);
  const opening = openHandle(path, O_WRONLY | O_CREAT | O_APPEND | O_NOFOLLOW);
  const file = await opening.finally(stopPreserving);
  try {
    const { size } = await file.stat();
    await writeAll(file, [Buffer.from(`${size === 0 ? '' : '\n'}${rules.join('\n')}\n`)], size);
    await file.sync();
  } finally {
    await file.close();
  }
}
