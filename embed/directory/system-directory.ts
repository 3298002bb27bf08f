/** The real lock and socket of a data directory. The code of an owner is loaded on demand, because most contenders lose. */
import { existsSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { directoryLoss } from '../../common/directory-guard.js';
import { preserveOwner } from '../../common/file-owner.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { systemClock } from '../../common/system.js';
import { packageVersion } from '../../proto/generated.js';
import { makeDataDirectory } from '../../server/disk/directory-advice.js';
import type { DirectoryLock } from '../../server/disk/disk.js';
import { systemDisk } from '../../server/disk/system-disk.js';
import type { DirectorySystem } from './contender.js';
import { connectToOwner, listenInDirectory } from './directory-socket.js';
import type { Plan } from './plan.js';
import { socketLink } from '../link/socket-link.js';

export function systemDirectory(plan: Plan): DirectorySystem {
  const { directory, contentsId, kind } = plan;
  return {
    clock: systemClock,
    identity: { pid: process.pid, release: packageVersion },
    async lock() {
      const mayCreate = (kind === 'first' || kind === 'exclusive') && plan.isCommand !== true;
      if (mayCreate) await makeDataDirectory(systemDisk, directory);
      else await checkNotDeleted(directory);
      const lock = await systemDisk.lock(directory);
      // The files may have been replaced since this process last saw them, or be in the middle of that.
      if (contentsId !== undefined) lock.guard?.watchContents(contentsId);
      const loss = lock.guard?.loss;
      if (loss === undefined) return withOwnerOfNew(directory, lock);
      await lock.release();
      throw loss;
    },
    probe: async () => void (await connectToOwner(directory)).destroy(),
    listen: ({ guard }, onLink) =>
      listenInDirectory(
        directory,
        () => guard?.locate(directory) ?? directory,
        (socket) => onLink(socketLink(socket)),
      ),
    preload: preloadOwner,
    own: async (parts) => (await import('./owner.js')).own(plan, parts),
  };
}

/** The lock preserves the owner of a node's files. A new node has none yet, so its files get the owner of the directory. */
function withOwnerOfNew(directory: string, lock: DirectoryLock): DirectoryLock {
  if (existsSync(join(directory, 'identity'))) return lock;
  const stopPreserving = preserveOwner(directory, directory);
  return { ...lock, release: () => lock.release().finally(stopPreserving) };
}

export async function preloadOwner(): Promise<void> {
  await import('./owner.js');
  // Opening a store reports a failure.
  await import('classic-level').catch(() => undefined);
}

/** A takeover would otherwise start an empty node in its place. */
async function checkNotDeleted(directory: string): Promise<void> {
  await access(join(directory, 'identity')).catch((error: unknown) => {
    if (systemCodeOf(error) === 'ENOENT') throw directoryLoss(directory);
  });
}
