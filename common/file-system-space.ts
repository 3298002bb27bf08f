/** The size and free space of a real file system. */
import { statfs } from 'node:fs/promises';
import { promisify } from 'node:util';

/** No file system counts in larger units unless it also reports a larger `bsize`. */
const commonUnitBytes = 4096;

const statMsMax = 5000;

export interface Space {
  /** Available to an unprivileged process; Infinity if the file system does not tell. */
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** Free, but only for root: 5% of an ext4 volume by default. */
  readonly rootBytes: number;
}

/** The result of `statfs`. Only recent releases of Node.js include `frsize`. */
export interface BlockCounts {
  readonly bsize: number;
  readonly frsize?: number;
  readonly blocks: number;
  readonly bfree?: number;
  readonly bavail: number;
}

/** By directory. The unit does not change while a file system is mounted. */
const units = new Map<string, Promise<number | undefined>>();

/** Throws the error of the operating system. */
export async function spaceOf(directory: string): Promise<Space> {
  return spaceIn(await statfs(directory), () => {
    const unit = units.get(directory) ?? askUnitBytes(directory);
    units.set(directory, unit);
    return unit;
  });
}

/**
 * Linux counts blocks in units of `frsize`; `bsize` is the preferred size of a transfer. They differ on FUSE and
 * virtiofs mounts (1 MiB and 4 KiB in Docker Desktop), but are both large on NFS and ZFS, so neither can be assumed.
 */
export async function spaceIn(
  { bsize, frsize = 0, blocks, bavail, bfree = bavail }: BlockCounts,
  findUnitBytes: () => Promise<number | undefined>,
): Promise<Space> {
  // An unlimited tmpfs, ramfs and many FUSE file systems report no blocks at all.
  if (blocks === 0) return { freeBytes: Infinity, totalBytes: Infinity, rootBytes: 0 };
  let unitBytes = frsize > 0 ? frsize : bsize;
  if (frsize === 0 && bsize > commonUnitBytes) unitBytes = (await findUnitBytes()) ?? bsize;
  return {
    freeBytes: bavail * unitBytes,
    totalBytes: blocks * unitBytes,
    rootBytes: Math.max(0, bfree - bavail) * unitBytes,
  };
}

/** `frsize` according to the `stat` of coreutils or BusyBox; undefined if neither is installed. */
export async function askUnitBytes(directory: string): Promise<number | undefined> {
  if (process.platform !== 'linux') return undefined;
  try {
    const { execFile } = await import('node:child_process');
    const args = ['-f', '-c', '%S', '--', directory];
    const { stdout } = await promisify(execFile)('stat', args, { timeout: statMsMax });
    return Number(stdout) > 0 ? Number(stdout) : undefined;
  } catch {
    return undefined;
  }
}
