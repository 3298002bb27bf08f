/** What a watch costs: the delay to a watcher in another process, and the rate of writes beside idle watchers. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Keys } from '../../index.js';
import { open } from '../../index.js';
import type { Defer } from '../jobs/backends.js';
import { median, pairedRatio, ratioText } from '../ratio.js';
import { rate, table } from '../report.js';
import { inTurns } from '../run.js';
import { rateOf, storeOn } from './stores.js';

const samples = 200;
const idleWatchers = 1000;

/** Asks the watching process, and resolves with its answer. */
type Ask = (request: { readonly prefixes: readonly string[] } | 'delays') => Promise<number[]>;

export async function measureWatches(
  directory: string,
  defer: Defer,
  rounds: number,
): Promise<string[]> {
  const { keys, close } = await open({ directory, handleSignals: false });
  defer(close);
  const child = fork(new URL('watch-process.js', import.meta.url), [directory]);
  defer(() => (child.kill(), once(child, 'exit')));
  await once(child, 'message');
  const ask: Ask = async (request) => {
    child.send(request);
    return (await once(child, 'message'))[0] as number[];
  };
  const rows = [await delayRow(keys, ask, rounds)];
  const prefixes = Array.from({ length: idleWatchers }, (_, index) => `user/${index}/`);
  for (const concurrency of [1, 256]) {
    const [watched = [], alone = []] = await inTurns(
      [prefixes, []],
      { rounds, warmUpRounds: 2 },
      async (side) => {
        await ask({ prefixes: side });
        return rateOf(storeOn(keys).set, 10_000, concurrency, 400);
      },
    );
    const title = `writes per second with ${idleWatchers} idle watchers; with none; concurrency ${concurrency}`;
    rows.push([
      title,
      rate(median(watched)),
      rate(median(alone)),
      ratioText(pairedRatio(watched, alone)),
    ]);
  }
  return table([['', 'first', 'second', 'ratio'], ...rows]);
}

async function delayRow(keys: Keys, ask: Ask, rounds: number): Promise<string[]> {
  await ask({ prefixes: ['time'] });
  const [seen] = await inTurns([keys], { rounds, warmUpRounds: 2 }, async () => {
    const durations: number[] = [];
    for (let count = 0; count < samples; count += 1) {
      const startMs = Number(process.hrtime.bigint()) / 1e6;
      await keys.set('time', startMs);
      durations.push(Number(process.hrtime.bigint()) / 1e6 - startMs);
      await sleep(3);
    }
    return { toWatcher: median(await ask('delays')), toCaller: median(durations) };
  });
  const toWatcher = seen?.map((each) => each.toWatcher) ?? [];
  const toCaller = seen?.map((each) => each.toCaller) ?? [];
  const cells = [toWatcher, toCaller].map((each) => median(each).toFixed(2));
  return [
    'ms from `set` to a watcher; to its own result',
    ...cells,
    ratioText(pairedRatio(toWatcher, toCaller)),
  ];
}
