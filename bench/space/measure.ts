/** One run: churn with kills, the deletion of everything, and the idle time after it. */
import { setTimeout as sleep } from 'node:timers/promises';
import { tell } from '../command.js';
import type { Workload } from './churn.js';
import { Churn } from './churn.js';
import type { Application, ClusterPlan } from './nodes.js';
import { withNodes } from './nodes.js';
import type { Sample } from './usage.js';
import { Sampler } from './usage.js';

export interface Plan extends ClusterPlan, Workload {
  readonly total: number;
  readonly kills: number;
  /** Seconds from the last deletion until the directory must be small. */
  readonly settle: number;
  /** Seconds after that in which no file may change. */
  readonly quiet: number;
}

/** Times are in seconds since the first sample. */
interface Timeline {
  readonly kills: number[];
  /** Includes restarts, but not verifications. */
  writingSeconds: number;
  deletedAt?: number;
  /** Why the run ended early. */
  error?: string;
}

export interface Run extends Timeline {
  readonly churn: Pick<
    Churn,
    'writtenBytes' | 'latencyMsMax' | 'refusals' | 'failures' | 'problems'
  >;
  readonly series: readonly (readonly Sample[])[];
}

export function measureSpace(plan: Plan, signal: AbortSignal): Promise<Run> {
  return withNodes(plan, async (nodes) => {
    const churn = new Churn(nodes, plan, signal);
    const sampler = new Sampler(nodes, plan.volume > 0, () => churn.writtenBytes);
    const timeline: Timeline = { kills: [], writingSeconds: 0 };
    try {
      for (let part = 1; part <= plan.kills + 1; part++) {
        const victim = part > plan.kills ? undefined : nodes[(part - 1) % nodes.length];
        const bytesAt = (parts: number): number => (plan.total * parts) / (plan.kills + 1);
        const range = { bytes: bytesAt(part), bytesMax: bytesAt(part + 0.5) };
        const startedAt = sampler.seconds;
        await writePart(churn, range, victim, () => timeline.kills.push(sampler.seconds)).finally(
          () => (timeline.writingSeconds += sampler.seconds - startedAt),
        );
        await churn.verify();
        tell(progressOf(sampler, churn));
      }
      await churn.deleteAll();
      await churn.verify();
      timeline.deletedAt = sampler.seconds;
      await sleep(1000 * (plan.settle + plan.quiet), undefined, { signal });
      if (nodes.some(({ crashes }) => crashes > 0)) throw new Error('an idle node has crashed');
    } catch (error) {
      timeline.error = (error as Error).message;
    }
    sampler.stop();
    return { ...timeline, churn, series: sampler.series };
  });
}

/** The victim is killed under load at `bytes`. The other nodes take writes until it is back, or up to `bytesMax`. */
async function writePart(
  churn: Churn,
  { bytes, bytesMax }: { readonly bytes: number; readonly bytesMax: number },
  victim: Application | undefined,
  onKill: () => void,
): Promise<void> {
  if (victim === undefined) return churn.writeUntil(() => churn.writtenBytes >= bytes);
  let restart: Promise<void> | undefined;
  let hasEnded = false;
  await churn.writeUntil(() => {
    if (churn.writtenBytes >= bytes && restart === undefined) {
      restart = (async () => {
        // The delay puts the kill into the middle of a stream, even with one writer.
        await sleep(5);
        onKill();
        await victim.kill();
        await victim.start();
      })();
      void Promise.allSettled([restart]).then(() => (hasEnded = true));
    }
    return hasEnded || churn.writtenBytes >= bytesMax;
  });
  await restart;
}

function progressOf(sampler: Sampler, churn: Churn): string {
  const mib = (bytes = 0): number => Math.round(bytes / 2 ** 20);
  const nodes = sampler.series
    .map((samples) => samples.at(-1))
    .map((last) => `directory ${mib(last?.directory)}, memory ${mib(last?.memory)}`);
  return `${sampler.seconds.toFixed(0)} s: ${mib(churn.writtenBytes)} MiB written, ${churn.problems.length} problems; ${nodes.join('; ')}`;
}

/** Bytes per second in a new cluster, once the live data has reached its size. */
export function measureThroughput(plan: Plan, signal: AbortSignal): Promise<number> {
  return withNodes(plan, async (nodes) => {
    const churn = new Churn(nodes, plan, signal);
    await churn.writeUntil(() => churn.writtenBytes >= plan.live);
    const [before, startMs] = [churn.writtenBytes, performance.now()];
    await churn.writeUntil(() => churn.writtenBytes - before >= plan.total);
    const seconds = (performance.now() - startMs) / 1000;
    await churn.verify();
    const [problem] = [...churn.problems, ...[...churn.failures.values()].map((f) => f.message)];
    if (problem !== undefined) throw new Error(`${plan.checkout}: ${problem}`);
    return (churn.writtenBytes - before) / seconds;
  });
}
