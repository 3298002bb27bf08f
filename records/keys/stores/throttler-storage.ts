/**
 * A storage for @nestjs/throttler. A client has a counter for a fixed window, and a second key while it is blocked.
 * The counter alone enforces the limit, so a race or a crash between the two writes admits no additional request.
 */
import type { Found, KeySpace } from './key-space.js';
import { clampTtlMs } from './key-space.js';

/** Its times are in seconds. */
interface ThrottlerRecord {
  totalHits: number;
  timeToExpire: number;
  isBlocked: boolean;
  timeToBlockExpire: number;
}

/** What concurrent requests of one client share. */
interface Burst {
  block: Promise<Found<number> | undefined>;
  /** The result of the first request that has exceeded the limit. */
  refusal: Promise<ThrottlerRecord>;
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
    const counters = this.#counters.child(throttlerName);
    // A request with a higher limit must see the block that an earlier one starts, so it cannot join that turn.
    return counters.order.together(key, `limit ${limit}`, async (burst: Partial<Burst>) => {
      const block = await (burst.block ??= blocks.get<number>(key));
      // A blocked client causes no writes. Without a block duration, only the limit of this request decides.
      if (block !== undefined && (blockDurationMs > 0 || block.value > limit))
        return blocked(block.value, block.ttlMs ?? 0);

      const options = { ttlMs: clampTtlMs(ttlMs) };
      const counter = await counters.keys.increment(counters.keyOf(key), options);
      const { value: totalHits, ttlMs: windowMs = 0 } = counter;
      const timeToExpire = seconds(windowMs);
      if (totalHits <= limit)
        return { totalHits, timeToExpire, isBlocked: false, timeToBlockExpire: 0 };

      // A retry before the end of the window would be refused again.
      const blockMs = clampTtlMs(Math.max(blockDurationMs, windowMs));
      // Only the first of several processes starts the block, so the others do not extend it.
      burst.refusal ??= blocks
        .set(key, totalHits, { ttlMs: blockMs, expect: null })
        .then(() => blocked(totalHits, blockMs));
      return { ...(await burst.refusal) };
    });
  }
}

function blocked(totalHits: number, remainingMs: number): ThrottlerRecord {
  const remaining = seconds(remainingMs);
  return { totalHits, timeToExpire: remaining, isBlocked: true, timeToBlockExpire: remaining };
}

function seconds(ms: number): number {
  return Math.ceil(ms / 1000);
}
