/**
 * Locks for name lookups, which a thread shares with the worker threads that it starts. They all use one pool of libuv, which
 * by default runs only two lookups at once.
 */
/// <reference lib="es2024.sharedmemory" />
import { threadId, workerData } from 'node:worker_threads';

/** Names share these locks by hash. One further lock is for the names that the resolver does not answer. */
const nameLockCount = 1024;
export const unansweredLock = nameLockCount;

const inherited = (workerData as { loglogTask?: { lookupLocks?: Int32Array } } | null)?.loglogTask;

/** Each element is 0, or the ID of the thread that holds the lock, plus 1. */
export const lookupLocks: Int32Array =
  inherited?.lookupLocks ??
  new Int32Array(new SharedArrayBuffer((nameLockCount + 1) * Int32Array.BYTES_PER_ELEMENT));

/** Names that differ in one character, as those of peers do, never share a lock. */
export function lockOfName(name: string): number {
  return Buffer.from(name).reduce((hash, byte) => (31 * hash + byte) % nameLockCount, 0);
}

/** Waiting for the lock does not keep the process alive. */
export async function withLookupLock<Result>(
  lock: number,
  work: () => Promise<Result>,
): Promise<Result> {
  for (let holder; (holder = Atomics.compareExchange(lookupLocks, lock, 0, threadId + 1)) !== 0;)
    await Atomics.waitAsync(lookupLocks, lock, holder).value;
  try {
    return await work();
  } finally {
    release(lock, threadId);
  }
}

/** For a thread that has ended. */
export function releaseLookupLocks(thread: number): void {
  for (const lock of lookupLocks.keys()) release(lock, thread);
}

function release(lock: number, thread: number): void {
  if (Atomics.compareExchange(lookupLocks, lock, thread + 1, 0) === thread + 1)
    Atomics.notify(lookupLocks, lock);
}
