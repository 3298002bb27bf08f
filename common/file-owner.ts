/**
 * Gives the files that root creates in another user's data directory to that user, who could otherwise no longer open
 * the directory. Ownership changes as each file is created, because the process may be killed at any time.
 *
 * That user can replace any path in the directory. So links are never followed, and both the checks and the change
 * use open descriptors. A failure is ignored: some file systems have no owners.
 */
import {
  closeSync,
  constants,
  fchownSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  watch,
} from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { HeldPath, unlessFailed } from './held-path.js';

interface ForeignDirectory {
  /** The real path, with a trailing separator. */
  readonly prefix: string;
  readonly uid: number;
  readonly gid: number;
}

/** The directories of other users that this thread has locked. Empty unless the process runs as root. */
const foreignDirectories = new Set<ForeignDirectory>();

/** CAP_CHOWN, CAP_DAC_OVERRIDE and CAP_FOWNER of Linux. */
const neededCapabilities = 0b1011n;

/** Whether this process can give files away and still use them. In a container, root may lack the capabilities. */
export function canPreserveOwner(): boolean {
  if (process.geteuid?.() !== 0) return false;
  const status = unlessFailed(() => readFileSync('/proc/self/status', 'utf8'));
  const mask = status?.match(/^CapEff:\s*([\da-f]+)$/m)?.[1];
  return mask === undefined || (BigInt(`0x${mask}`) & neededCapabilities) === neededCapabilities;
}

/** Until the returned function is called, new files in `directory` get the owner of the path `model`, if that exists. */
export function preserveOwner(directory: string, model: string): () => void {
  const stats = canPreserveOwner() ? unlessFailed(() => statSync(model)) : undefined;
  if (stats === undefined || stats.uid === 0) return () => undefined;
  const entry = { prefix: realpathSync.native(directory) + sep, uid: stats.uid, gid: stats.gid };
  foreignDirectories.add(entry);
  return () => void foreignDirectories.delete(entry);
}

/** The owner that new files in `directory` must be given, if any. */
export function ownerFor(directory: string): ForeignDirectory | undefined {
  if (foreignDirectories.size === 0) return undefined;
  const real = unlessFailed(() => realpathSync.native(directory) + sep);
  return [...foreignDirectories].find(({ prefix }) => real?.startsWith(prefix));
}

/** Call after creating a file or directory. It opens and closes the file, which releases this process's POSIX locks on it. */
export function assignOwner(path: string): void {
  if (foreignDirectories.size === 0) return;
  const parent = new HeldPath(dirname(path));
  const owner = ownerFor(parent.location);
  if (owner !== undefined)
    unlessFailed(() => changeOwner(join(parent.location, basename(path)), owner));
  parent.close();
}

/**
 * Calls `assignOwner` for the files that native code creates in `directory`, except `lockName`. Returns a function that
 * makes a last pass and stops watching.
 */
export function watchNewFiles(directory: string, lockName: string): () => void {
  if (ownerFor(directory) === undefined) return () => undefined;
  const assign = (name: string | null): void => {
    if (name !== null && name !== lockName) assignOwner(join(directory, name));
  };
  const watcher = unlessFailed(() =>
    watch(directory, { persistent: false }, (event, name) => event === 'rename' && assign(name)),
  );
  watcher?.on('error', () => undefined);
  return () => {
    watcher?.close();
    for (const name of unlessFailed(() => readdirSync(directory)) ?? []) assign(name);
  };
}

function changeOwner(path: string, { uid, gid }: ForeignDirectory): void {
  const descriptor = openSync(
    path,
    constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK,
  );
  try {
    const stats = fstatSync(descriptor);
    // A file with a second hard link may also be outside the directory.
    if (stats.uid === 0 && (stats.isDirectory() || stats.nlink === 1))
      fchownSync(descriptor, uid, gid);
  } finally {
    closeSync(descriptor);
  }
}
