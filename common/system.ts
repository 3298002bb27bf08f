/** The real clock and random source. Only the files that put the program together import this. */
import { randomBytes, randomInt } from 'node:crypto';
import { hostname } from 'node:os';
import { performance } from 'node:perf_hooks';
import timers from 'node:timers';
import { isMainThread } from 'node:worker_threads';
import type { Clock, RandomSource } from './clock.js';
import { addHandle, removeHandle } from './keep-alive.js';
import { memoryLimitOf } from './memory-limit.js';

// Taken now, because the fake timers of an application's tests would otherwise stop the client.
const { setTimeout, clearTimeout, setImmediate } = timers;
const { now } = Date;
const nextTick = process.nextTick.bind(process);

/** Runs after the current event and all of its promises: a tick that is requested from a microtask follows all microtasks. */
export function afterEvent(run: () => void): void {
  void Promise.resolve().then(() => nextTick(run));
}

/** The timeouts of calls, or their first steps, are no longer than this. */
const reusedDelayMsMax = 30_000;

/**
 * Node.js keeps a list of timers for each delay, and deletes it with its last referenced timer. After an unreferenced one,
 * the list stays until it is due, so consecutive calls do not have to create it again.
 */
function clear(timer: NodeJS.Timeout, delayMs: number): void {
  clearTimeout(delayMs <= reusedDelayMsMax ? timer.unref() : timer);
}

export const systemClock: Clock = {
  wallMs: () => now(),
  monotonicMs: () => performance.now(),
  after(delayMs, run) {
    // Only the main thread receives signals.
    if (!isMainThread) {
      const timer = setTimeout(run, delayMs);
      return { cancel: () => clear(timer, delayMs) };
    }
    const timer = setTimeout(() => {
      removeHandle(timer);
      run();
    }, delayMs);
    addHandle(timer);
    return {
      cancel() {
        removeHandle(timer);
        clear(timer, delayMs);
      },
    };
  },
  soon: (run) => void setImmediate(run),
};

/** These timers keep neither the process nor their callback alive, so a client that was dropped unclosed stops polling. */
export const backgroundTimers: Pick<Clock, 'after'> = {
  after(delayMs, run) {
    const callback = new WeakRef(run);
    const timer = setTimeout(() => callback.deref()?.(), delayMs).unref();
    return { cancel: () => clearTimeout(timer) };
  },
};

export const systemRandom: RandomSource = {
  bytes: (count) => randomBytes(count),
  // Unlike randomBytes, randomInt draws from a cache.
  fraction: () => randomInt(2 ** 47) / 2 ** 47,
};

/** The memory limit of this process's container or service, if it has one. */
export function systemMemoryLimit(): number | undefined {
  return memoryLimitOf(process.constrainedMemory());
}

/** How operators find this process. */
export function processName(): string {
  return `process ${process.pid} on ${hostname()}`;
}

export function emitWarning(message: string): void {
  process.emitWarning(message, 'LogLogWarning');
}
