/** Runs the same loops on every system. It is ready after its first durable append. Argument: a `Plan` as JSON. */
import { setTimeout as sleep } from 'node:timers/promises';
import { seededRandom } from '../../testing/seeded-random.js';
import type { Plan } from './event-logs.js';
import { openEventLog } from './event-logs.js';

const entry = Buffer.alloc(100, 'x');
const log = await openEventLog(JSON.parse(process.argv[2] ?? '') as Plan);

const commands = {
  fill: async (count: number, isSingle: boolean) => void (await log.fill(entry, count, isSingle)),

  async replay(countMin: number) {
    const beganMs = performance.now();
    let bytes = 0;
    await log.readAll((length) => (bytes += length));
    if (bytes < countMin * entry.length) throw new Error(`the replay has only ${bytes} bytes`);
    return { ms: performance.now() - beganMs, peakMib: process.resourceUsage().maxRSS / 1024 };
  },

  /** Returns the mean time between two acknowledgements, with `concurrency` loops of awaited appends. */
  async closedLoop(concurrency: number, durationMs: number) {
    const beganMs = performance.now();
    let count = 0;
    const loop = async (): Promise<void> => {
      for (; performance.now() < beganMs + durationMs; count += 1) await log.append(entry);
    };
    await Promise.all(Array.from({ length: concurrency }, loop));
    return (1000 * (performance.now() - beganMs)) / count;
  },

  /** Poisson arrivals, to the millisecond of the timers. No append waits for another. Latency counts from the call. */
  async openLoop(perSecond: number, durationMs: number, seed: number) {
    const random = seededRandom(seed);
    const latencies: Promise<number>[] = [];
    const endMs = performance.now() + durationMs;
    for (
      let dueMs = performance.now();
      dueMs < endMs;
      dueMs -= (1000 / perSecond) * Math.log(1 - random.fraction())
    ) {
      if (dueMs > performance.now()) await sleep(dueMs - performance.now());
      const calledMs = performance.now();
      latencies.push(log.append(entry).then(() => performance.now() - calledMs));
    }
    const sorted = Float64Array.from(await Promise.all(latencies)).sort();
    const quantile = (share: number) => Number(sorted[Math.floor(share * (sorted.length - 1))]);
    return { p50: quantile(0.5), p99: quantile(0.99), max: quantile(1) };
  },

  close: () => log.close(),
};

export type Commands = typeof commands;

process.on('disconnect', () => process.exit());
process.on('message', ([name, ...args]: [keyof Commands, ...unknown[]]) => {
  const run = commands[name] as (...values: unknown[]) => Promise<unknown>;
  void run(...args).then((result) => process.send?.({ result }));
});
await log.append(entry);
process.send?.({ result: performance.now() });
