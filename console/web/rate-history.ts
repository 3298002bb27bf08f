/** Derives throughput and latency from the counters in consecutive overviews. */
import type { NodeRow, Overview } from '../backend/console-messages.js';

export const historySeconds = 300;

/** Nodes report their replicas about once per second, so a rate needs a longer interval. */
const rateIntervalMs = 4500;

export interface Sample {
  readonly seconds: number;
  readonly bytesPerSecond: number | null;
  readonly commitMs: number | null;
  readonly syncMs: number | null;
}

export interface RateHistory {
  readonly overview: Overview;
  readonly recent: readonly Overview[];
  readonly samples: readonly Sample[];
}

export function withOverview(overview: Overview, history: RateHistory | undefined): RateHistory {
  const { timeMs } = overview;
  const seconds = timeMs / 1000;
  const recent = (history?.recent ?? []).filter(
    (each) => each.timeMs < timeMs && timeMs - each.timeMs < rateIntervalMs,
  );
  const samples = (history?.samples ?? []).filter(
    (each) => each.seconds < seconds && seconds - each.seconds < historySeconds,
  );
  const [before] = recent;
  const sample: Sample = {
    seconds,
    bytesPerSecond: before ? throughput(before, overview) : null,
    commitMs: before ? meanMs(before, overview, 'commitMicros', 'commits') : null,
    syncMs: before ? meanMs(before, overview, 'syncMicros', 'syncs') : null,
  };
  return { overview, recent: [...recent, overview], samples: [...samples, sample] };
}

function throughput(before: Overview, now: Overview): number {
  let bytes = 0;
  for (const { name, commitOffset = 0 } of now.logs) {
    // Without a leader, the offset may be that of an outdated replica.
    const earlier = before.logs.find((log) => log.name === name && log.leader !== undefined);
    if (earlier?.commitOffset !== undefined)
      bytes += Math.max(0, commitOffset - earlier.commitOffset);
  }
  return (1000 * bytes) / (now.timeMs - before.timeMs);
}

type Counter = keyof NodeRow & `${'commit' | 'sync'}${string}`;

function meanMs(before: Overview, now: Overview, micros: Counter, count: Counter): number | null {
  const total = { micros: 0, count: 0 };
  for (const node of now.nodes) {
    const earlier = before.nodes.find(({ id }) => id === node.id);
    const increase = (counter: Counter): number =>
      (node[counter] ?? 0) - (earlier?.[counter] ?? Infinity);
    // The node has restarted, or was unreachable.
    if (increase(count) < 0 || increase(micros) < 0) continue;
    total.micros += increase(micros);
    total.count += increase(count);
  }
  return total.count === 0 ? null : total.micros / total.count / 1000;
}
