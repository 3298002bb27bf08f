/** The size and free space of a real file system. */
import { promisify } from 'node:util';
import { statfs } from './file-calls.js';

/** No file system counts in larger units unless it also reports a larger `bsize`. */
const commonUnitBytes = 4096;

const statMsMax = 5000;

const overlayType = 0x794c7630;

/** Linux `f_type` of ext4, XFS, tmpfs and overlayfs. Other file systems may report made-up numbers of inodes. */
const typesWithInodes: ReadonlySet<number> = new Set([0xef53, 0x58465342, 0x01021994, overlayType]);

/** With fewer free inodes, each counts as one table of a store, so the volume fills up as they run out. */
const ampleInodesMin = 256;
const bytesPerInode = 2 ** 20;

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
  readonly type?: number;
  readonly files?: number;
  readonly ffree?: number;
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

/** Whether the directory is on overlayfs, as all files of a container are that no volume holds. */
export function isOnOverlay(directory: string): Promise<boolean> {
  return statfs(directory).then(
    ({ type }) => type === overlayType,
    () => false,
  );
}

/**
 * Linux counts blocks in units of `frsize`; `bsize` is the preferred size of a transfer. They differ on FUSE and
 * virtiofs mounts (1 MiB and 4 KiB in Docker Desktop), but are both large on NFS and ZFS, so neither can be assumed.
 */
export async function spaceIn(
  counts: BlockCounts,
  findUnitBytes: () => Promise<number | undefined>,
): Promise<Space> {
  const { bsize, frsize = 0, blocks, bavail, bfree = bavail } = counts;
  // An unlimited tmpfs, ramfs and many FUSE file systems report no blocks at all.
  if (blocks === 0) return { freeBytes: Infinity, totalBytes: Infinity, rootBytes: 0 };
  let unitBytes = frsize > 0 ? frsize : bsize;
  if (frsize === 0 && bsize > commonUnitBytes) unitBytes = (await findUnitBytes()) ?? bsize;
  return {
    freeBytes: Math.min(bavail * unitBytes, bytesInFreeInodes(counts)),
    totalBytes: blocks * unitBytes,
    rootBytes: Math.max(0, bfree - bavail) * unitBytes,
  };
}

function bytesInFreeInodes({ type = 0, files = 0, ffree = Infinity }: BlockCounts): number {
  const isShort = typesWithInodes.has(type) && files > 0 && ffree < ampleInodesMin;
  return isShort ? ffree * bytesPerInode : Infinity;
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
