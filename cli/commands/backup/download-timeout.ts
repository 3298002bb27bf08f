/** The timeout of a call that downloads a page or a piece of a base, which can take minutes on a slow link. */
import { bytesPerMsMin } from '../../../client/timing.js';
import type { Connection } from '../../../client/transport/transport.js';
import type { Clock } from '../../../common/clock.js';
import { LogLogError } from '../../../proto/errors.js';

/** Rejects with DEADLINE after a period of `timeoutMs` in which none of the connections carried a download. */
export async function whileDownloading<Result>(
  clock: Clock,
  connections: readonly Pick<Connection, 'transferredBytes'>[],
  timeoutMs: number,
  download: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  const controller = new AbortController();
  const sample = (): number[] => connections.map((each) => each.transferredBytes?.() ?? 0);
  let counts = sample();
  const check = (): void => {
    const before = counts;
    counts = sample();
    if (counts.some((bytes, i) => bytes - (before[i] ?? 0) >= bytesPerMsMin * timeoutMs))
      timer = clock.after(timeoutMs, check);
    else
      controller.abort(
        new LogLogError('DEADLINE', `reading a page timed out after ${timeoutMs} ms`),
      );
  };
  let timer = clock.after(timeoutMs, check);
  try {
    return await download(controller.signal);
  } catch (error) {
    throw controller.signal.aborted ? controller.signal.reason : error;
  } finally {
    timer.cancel();
  }
}
