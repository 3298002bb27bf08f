/** A random source that repeats itself: mulberry32 (Tommy Ettinger, public domain). */
import type { RandomSource } from '../common/clock.js';

export function seededRandom(seed: number): RandomSource {
  let state = seed | 0;
  const fraction = () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state);
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed;
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
  return {
    fraction,
    bytes(count) {
      const bytes = Buffer.allocUnsafe(count);
      for (let i = 0; i < count; i += 1) bytes[i] = Math.floor(fraction() * 256);
      return bytes;
    },
  };
}

/**
 * A seeded random number generator. Use no other source of randomness in a simulation, so that a seed reproduces its
 * run.
 */
export interface Dice {
  /** Returns a random integer from 0 up to, but not including, `limit`. */
  readonly below: (limit: number) => number;
  /** Returns a random item. */
  readonly pick: <Item>(items: readonly Item[]) => Item;
}

export function diceOf(random: RandomSource): Dice {
  return { below: (limit) => below(limit, random), pick: (items) => pick(items, random) };
}

/** An integer from 0 to `limit - 1`. */
export function below(limit: number, random: RandomSource): number {
  return Math.floor(random.fraction() * limit);
}

/** An integer from 0 to `max`. */
export function upTo(max: number, random: RandomSource): number {
  return below(max + 1, random);
}

export function pick<Item>(items: readonly Item[], random: RandomSource): Item {
  return items[below(items.length, random)] as Item;
}
