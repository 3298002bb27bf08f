/** How long appends stall when the leader of three nodes is killed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../ratio.js';
import type { Row, ScaleOptions } from './row.js';
import { ScaleCluster } from './scale-cluster.js';

const concurrency = 8;
const entry = Buffer.alloc(100);

/** Lets the client connect to the restarted node. */
const pauseMs = 500;

export async function measureFailover({ directory, kills }: ScaleOptions): Promise<Row[]> {
  const cluster = await ScaleCluster.start(directory, 3);
  const load = { isOver: false, lastMs: performance.now(), gapMs: 0 };
  const writers = Promise.all(
    Array.from({ length: concurrency }, async () => {
      while (!load.isOver) {
        await cluster.client.append(entry);
        const nowMs = performance.now();
        load.gapMs = Math.max(load.gapMs, nowMs - load.lastMs);
        load.lastMs = nowMs;
      }
    }),
  );
  writers.catch(() => {});
  try {
    const gapsMs: number[] = [];
    while (gapsMs.length < kills) {
      await sleep(pauseMs);
      const leader = (await cluster.status()).find(({ role }) => role === 'leader');
      if (leader === undefined) continue;
      load.gapMs = 0;
      await cluster.restart(leader.id, 'killed');
      gapsMs.push(load.gapMs);
    }
    load.isOver = true;
    await writers;
    const [middle, min, max] = [median(gapsMs), Math.min(...gapsMs), Math.max(...gapsMs)].map(
      Math.round,
    );
    const what = `longest gap between acknowledgements after SIGKILL of the leader, concurrency ${concurrency}`;
    return [[`${what}; median and range of ${kills} kills`, `${middle} ms (${min}–${max})`]];
  } finally {
    await cluster.stop();
  }
}
