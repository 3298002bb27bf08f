/** What a measurement depends on besides the programs: the machine, in words. */
import { readFile, statfs } from 'node:fs/promises';
import { cpus, release, totalmem } from 'node:os';
import { tell } from './command.js';
import { HostLoad, untilIdle } from './host-load.js';

const idleWaitMs = 30_000;

const fileSystems = new Map([
  [0xef53, 'ext4'],
  [0x58465342, 'XFS'],
  [0x9123683e, 'Btrfs'],
  [0x794c7630, 'overlayfs'],
  [0x2fc12fc1, 'ZFS'],
  [0x01021994, 'tmpfs'],
]);

/** Throws where a sync costs nothing. */
export async function checkDisk(directory: string): Promise<void> {
  if ((await fileSystemOf(directory)) === 'tmpfs') {
    throw new Error(`${directory} lies in memory: choose one on a disk with --directory`);
  }
}

/** Waits until the host is idle. The result describes it, with the steal time since then. */
export async function idleMachine(directory: string): Promise<() => string> {
  const isIdle = await untilIdle(2000, idleWaitMs);
  if (!isIdle)
    tell(`the host is still busy after ${idleWaitMs / 1000} s; the figures are doubtful`);
  const cores = cpus();
  const hasSha = /\b(sha_ni|sha2)\b/.test(await readFile('/proc/cpuinfo', 'utf8'));
  const fileSystem = await fileSystemOf(directory);
  const load = new HostLoad();
  return () =>
    [
      `${cores.length} ${isIdle ? 'idle' : '**busy**'} cores (${cores[0]?.model ?? 'unknown'}, ${hasSha ? 'with' : 'without'} SHA extensions)`,
      `${(100 * load.stealShare).toFixed(1)} % steal time`,
      `${Math.round(totalmem() / 2 ** 30)} GiB of memory`,
      `Linux ${release()}`,
      `data on ${fileSystem}`,
      `Node.js ${process.versions.node}`,
    ].join(', ');
}

async function fileSystemOf(directory: string): Promise<string> {
  const { type } = await statfs(directory);
  return fileSystems.get(type) ?? `a file system of type 0x${type.toString(16)}`;
}
