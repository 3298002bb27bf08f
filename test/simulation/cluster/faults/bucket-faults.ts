/** Periods in which the object store fails or is slow. */
import { uniform } from '../../../../testing/delays.js';
import type { MemoryObjectStore } from '../../../../testing/memory-object-store.js';
import type { World } from '../world.js';

const kinds = ['outage', 'hang', 'lostReply', 'corruptBody', 'slow'] as const;

/** Shorter than the time that a healed cluster gets to recover. */
const timeoutMs = 8000;

export function scheduleBucketFaults(world: World, store: MemoryObjectStore): void {
  const dice = world.dice.stream('bucket faults');
  const { delay } = store;
  store.timeoutMs = timeoutMs;
  for (let atMs = dice.exponential(20_000); atMs < world.plan.durationMs;) {
    const kind = dice.pick(kinds);
    const probability = dice.pick([0.2, 0.5, 1]);
    const durationMs = dice.scaled(500, 90_000);
    world.after(atMs, () => {
      const name = `bucket ${kind}`;
      world.say(`${name} for ${Math.round(durationMs)} ms`);
      world.counts[name] = (world.counts[name] ?? 0) + 1;
      if (kind === 'slow') store.delay = uniform(1, probability * timeoutMs);
      else store.faults = { [kind]: probability };
      world.healAfter(durationMs, () => {
        store.faults = {};
        store.delay = delay;
      });
    });
    atMs += durationMs + dice.exponential(40_000);
  }
}
