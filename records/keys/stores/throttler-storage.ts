/**
 * A storage for @nestjs/throttler. A client has a counter for a fixed window, and a second key while it is blocked.
 * The counter alone enforces the limit, so a race or a crash between the two writes admits no additional request.
 */
import type { KeySpace } from './key-space.js';
import { clampTtlMs } from './key-space.js';

/** Its times are in seconds. */
interface ThrottlerRecord {
  totalHits: number;
  timeToExpire: number;
  isBlocked: boolean;
  timeToBlockExpire: number;
}

export class ThrottlerStorage {
  readonly #counters: KeySpace;
  /** The value of a block is the count that caused it. */
  readonly #blocks: KeySpace;

  constructor(root: KeySpace) {
    this.#counters = root.child('hits');
    this.#blocks = root.child('blocks');
  }

  /** Version 5 of the throttler passes only two arguments, and compares `totalHits` with the limit itself. */
  async increment(
    key: string,
    ttlMs: number,
    limit = Infinity,
    blockDurationMs = 0,
    throttlerName = 'default',
  ): Promise<ThrottlerRecord> {
    const blocks = this.#blocks.child(throttlerName);
    // A blocked client causes no writes.
    const block = await blocks.get<number>(key);
    if (block !== undefined) return blocked(block.value, block.ttlMs ?? 0);

    const counters = this.#counters.child(throttlerName);
    const options = { ttlMs: clampTtlMs(ttlMs) };
    const counter = await counters.keys.increment(counters.keyOf(key), options);
    const { value: totalHits, ttlMs: windowMs = 0 } = counter;
    if (totalHits <= limit)
      return { totalHits, timeToExpire: seconds(windowMs), isBlocked: false, timeToBlockExpire: 0 };

    // A retry before the end of the window would be refused again.
    const blockMs = clampTtlMs(Math.max(blockDurationMs, windowMs));
    // Only the first of several concurrent requests starts the block, so the others do not extend it.
    await blocks.set(key, totalHits, { ttlMs: blockMs, expect: null });
    return blocked(totalHits, blockMs);
  }
}

function blocked(totalHits: number, remainingMs: number): ThrottlerRecord {
  const remaining = seconds(remainingMs);
  return { totalHits, timeToExpire: remaining, isBlocked: true, timeToBlockExpire: remaining };
}

function seconds(ms: number): number {
  return Math.ceil(ms / 1000);
}
