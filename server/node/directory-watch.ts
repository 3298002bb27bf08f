/** Stops an idle node whose data directory is lost. A busy one finds that at its next write. */
import type { DirectoryGuard } from '../../common/directory-guard.js';
import { systemClock } from '../../common/system.js';
import { asLogLogError } from '../../proto/errors.js';
import type { LogHost } from './logs/log-host.js';

/** The node has stopped within a second. */
const checkIntervalMs = 500;

/** Closing the result stops the logs. */
export function whileInDirectory(
  host: LogHost,
  guard: DirectoryGuard | undefined,
): { close(): Promise<void> } {
  const check = (): void => {
    try {
      guard?.check();
      timer = systemClock.after(checkIntervalMs, check);
    } catch (error) {
      host.defaultLog.fail(asLogLogError(error));
    }
  };
  let timer = systemClock.after(checkIntervalMs, check);
  return {
    async close() {
      timer.cancel();
      const isReported = guard?.loss !== undefined;
      // The other logs cannot write their checkpoints either.
      await host.stop().catch((error: unknown) => {
        if (!isReported) throw error;
      });
    },
  };
}
