/** The kernel ignores the default action of a signal in the first process of a container. */
import { constants } from 'node:os';

/** Makes SIGINT and SIGTERM end a command that does not handle them, as they would in any other process. */
export function exitOnSignalsIfFirst(): void {
  if (process.pid !== 1) return;
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.on(signal, () => {
      // This listener precedes the command's, so those that remove themselves are still counted.
      if (process.listenerCount(signal) === 1) process.exit(128 + constants.signals[signal]);
    });
}
