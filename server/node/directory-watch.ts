/** Keeps the lock of a running node, and stops an idle one whose data directory is lost. A busy one finds that at its next write. */
import { systemClock } from '../../common/system.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { DirectoryLock } from '../disk/disk.js';
import type { LogHost } from './logs/log-host.js';

/** The node has stopped within a second. */
const checkIntervalMs = 500;

/** Call it once the node's files exist. Throws DISK_FAILED. */
export function checkHeld(lock: DirectoryLock): void {
  const { guard } = lock;
  guard?.check();
  try {
    lock.renew?.();
  } catch (error) {
    // Any other failure is transient, or fails the next write too.
    if (asLogLogError(error).code !== 'DIRECTORY_IN_USE') return;
    const message = `${asLogLogError(error).message}; the file 'lock' was missing while this node ran, so check the directory with 'loglog verify'`;
    guard?.giveUp(new LogLogError('DISK_FAILED', message));
    guard?.check();
  }
}

/** Returns the function that stops the logs. */
export function whileInDirectory(host: LogHost, lock: DirectoryLock): () => Promise<void> {
  const check = (): void => {
    try {
      checkHeld(lock);
      timer = systemClock.after(checkIntervalMs, check);
    } catch (error) {
      host.defaultLog.fail(asLogLogError(error));
    }
  };
  let timer = systemClock.after(checkIntervalMs, check);
  return async () => {
    timer.cancel();
    const isReported = lock.guard?.loss !== undefined;
    // The other logs cannot write their checkpoints either.
    await host.stop().catch((error: unknown) => {
      if (!isReported) throw error;
    });
  };
}
