/** The timeout and cancellation of one call to an object store. */
import { setMaxListeners } from 'node:events';
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { StoreOperation } from './object-store.js';
import { storeFailure } from './object-store.js';

export interface StoreCall {
  readonly operation: StoreOperation;
  /** The URL of the object or prefix. */
  readonly url: string;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

/** Rejects on timeout or cancellation even if `work` ignores its signal. `onProgress` restarts the timeout. */
export async function runStoreCall<T>(
  clock: Clock,
  { operation, url, timeoutMs, signal }: StoreCall,
  work: (signal: AbortSignal, onProgress: () => void) => Promise<T>,
): Promise<T> {
  const cancelled = (): LogLogError =>
    new LogLogError('CANCELLED', `the request to ${operation} ${url} was cancelled`);
  if (signal?.aborted === true) throw cancelled();
  const controller = new AbortController();
  const aborted = new Promise<never>((_resolve, reject) => {
    controller.signal.addEventListener('abort', () => reject(controller.signal.reason));
  });
  const cancel = (): void => controller.abort(cancelled());
  // Concurrent calls share a signal, and Node.js warns of a leak beyond ten listeners.
  if (signal !== undefined) setMaxListeners(0, signal);
  signal?.addEventListener('abort', cancel);
  let progressMs = -Infinity;
  const onProgress = (): void => void (progressMs = clock.monotonicMs());
  const expire = (): void => {
    const leftMs = progressMs + timeoutMs - clock.monotonicMs();
    if (leftMs > 0) timer = clock.after(Math.ceil(leftMs), expire);
    else controller.abort(storeFailure(operation, url, `timed out after ${timeoutMs / 1000} s`));
  };
  let timer = clock.after(timeoutMs, expire);
  try {
    return await Promise.race([aborted, work(controller.signal, onProgress)]);
  } finally {
    timer.cancel();
    signal?.removeEventListener('abort', cancel);
  }
}
