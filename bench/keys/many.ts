/** What many keys cost an embedded node: memory, the speed of calls, and pauses while all of them expire. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Keys } from '../../index.js';
import { repeat } from '../driving.js';
import type { Defer } from '../jobs/backends.js';
import { pairedRatio, ratioText } from '../ratio.js';
import { rate, table } from '../report.js';
import { inTurns } from '../run.js';
import { keyOf, openKeys, operationNames, rateOf, storeOn, value } from './stores.js';

const concurrency = 64;
const turnMs = 400;
const hourMs = 3_600_000;

/** An idle V8 heap may wait 100 s before it collects the garbage of a burst. */
const settleMs = 150_000;

export async function measureMany(
  directory: string,
  defer: Defer,
  count: number,
  rounds: number,
): Promise<string[]> {
  const residentMib = (): number => process.memoryUsage.rss() / 2 ** 20;
  const many = await openKeys(join(directory, 'many'), defer);
  await many.get('loads the store');
  const [emptyMib, startMs] = [residentMib(), Date.now()];
  await fill(many, count, () => hourMs);
  const [loadedMib, fillMs] = [residentMib(), Date.now() - startMs];
  await sleep(settleMs);
  const rows = [
    ['new keys per second, at concurrency 256', rate((1000 * count) / fillMs)],
    [`added resident memory, right after writing them`, `${rate(loadedMib - emptyMib)} MiB`],
    [`after ${settleMs / 1000} s without calls`, `${rate(residentMib() - emptyMib)} MiB`],
  ];

  const few = await openKeys(join(directory, 'few'), defer);
  await fill(few, count / 10, () => hourMs);
  const sides = [[storeOn(few), count / 10] as const, [storeOn(many), count] as const];
  for (const name of operationNames) {
    const [fewRates = [], manyRates = []] = await inTurns(
      sides,
      { rounds, warmUpRounds: 2 },
      ([store, keyCount]) => rateOf(store[name], keyCount, concurrency, turnMs),
    );
    const title = `time per \`${name}\` ÷ with a tenth of the keys`;
    rows.push([title, ratioText(pairedRatio(fewRates, manyRates))]);
  }

  const expiring = await openKeys(join(directory, 'expiring'), defer);
  const endMs = Date.now() + 2 * fillMs;
  await fill(expiring, count, () => endMs - Date.now());
  await sleep(endMs - Date.now());
  rows.push(['longest call while all of them expire at once', await longestCall(expiring, count)]);
  return table([[`${rate(count)} keys with an expiry`, 'measured'], ...rows]);
}

/** The order is scattered, like that of session IDs. */
function fill(keys: Keys, count: number, ttlMs: () => number): Promise<void> {
  const prime = 7919;
  let next = 0;
  return repeat(count, 256, async () => {
    await keys.set(keyOf((prime * next++) % count), value, { ttlMs: ttlMs() });
  });
}

/** Each write removes 250 keys, so these calls outlast the removal. */
async function longestCall(keys: Keys, count: number): Promise<string> {
  let longestMs = 0;
  for (let call = 0; call < count / 125; call += 1) {
    const calledMs = performance.now();
    await (call % 2 === 0 ? keys.increment('probe') : keys.get('probe'));
    longestMs = Math.max(longestMs, performance.now() - calledMs);
  }
  return `${rate(longestMs)} ms`;
}
