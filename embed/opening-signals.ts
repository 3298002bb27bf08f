/** Makes a call of `open` take part in the shutdown before it has an instance, because it may wait for other nodes indefinitely. */
import type { ShutdownSignals, Stoppable } from './shutdown-signals.js';

const nothing = async (): Promise<void> => undefined;

/**
 * Returns the function to call when `open` has failed, or has added its instance to `signals`. That instance then catches
 * up on a signal that has arrived meanwhile.
 */
export function addOpening(signals: ShutdownSignals): (instance?: Stoppable) => void {
  let missed: Parameters<Stoppable['finishJobs']>[0] | undefined;
  // Nothing has been acknowledged yet, so there is nothing to wait for.
  const remove = signals.add({
    isOpening: true,
    endLiveReaders() {},
    finishJobs: async (limits) => void (missed = limits),
    // Called when the call has had no result for `outageMsMax`, and nothing else keeps the process alive. A start cannot
    // be cancelled, and would keep it alive again.
    close: async () => process.exit(),
    departure: { handOver: nothing, flush: nothing, leave: nothing, endFollowers() {} },
  });
  return (instance) => {
    remove();
    if (instance === undefined || missed === undefined) return;
    instance.endLiveReaders();
    void Promise.allSettled([instance.finishJobs(missed)]);
  };
}
