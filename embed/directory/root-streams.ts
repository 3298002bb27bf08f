/** Opens the streams of the default log on the node of a data directory. */
import { join } from 'node:path';
import { sleep, timeoutMsMax } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { isDiskFull } from '../../machine/failures.js';
import { opening } from '../../machine/machine-options.js';
import { asLogLogError } from '../../proto/errors.js';
import { warnIfSlow } from '../../streams/open-streams.js';
import { canRetryOpening } from '../../streams/service/root-gateway.js';
import { Streams } from '../../streams/streams.js';
import type { SharedOptions } from './plan.js';

const retryMs = 1000;

export interface RootStreamsParts {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Undefined keeps the stores in memory. */
  readonly directory: string | undefined;
  readonly options: SharedOptions;
  /** Called when the start has to wait for disk space. */
  readonly onFullDisk: () => void;
}

/** Waits for a quorum, for disk space, and for a new node to receive its streams, as `serve` does. */
export async function openRootStreams(
  log: Parameters<typeof Streams.open>[0],
  { clock, logger, directory, options: { hotBytes, acceptLineage }, onFullDisk }: RootStreamsParts,
  signal: AbortSignal,
): Promise<Streams> {
  const options = {
    logger,
    directory: directory === undefined ? null : join(directory, 'streams'),
    ...(hotBytes !== undefined && { hotBytes }),
    ...(acceptLineage !== undefined && { acceptLineage }),
    [opening]: { signal, timeoutMs: timeoutMsMax },
  };
  const slow = warnIfSlow(clock, logger);
  for (let hasWarned = false; ;) {
    try {
      const streams = await Streams.open(log, options);
      slow.cancel();
      return streams;
    } catch (error) {
      if (signal.aborted || !canRetryOpening(error)) {
        slow.cancel();
        throw error;
      }
      if (isDiskFull(error) && !hasWarned) {
        slow.cancel();
        const { message: reason } = asLogLogError(error);
        logger.warn({ reason }, 'the stream store needs disk space; waiting');
        onFullDisk();
        hasWarned = true;
      }
      await sleep(clock, retryMs, signal).catch(() => undefined);
    }
  }
}
