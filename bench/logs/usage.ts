/** What each node of a cluster consumes during some work, as Linux accounts for it. */
import { readFileSync } from 'node:fs';
import type { ProcessCluster } from '../../test/harness/process-cluster.js';

/** USER_HZ, the unit of CPU time in /proc. */
const ticksPerSecond = 100;

/** Per second. */
export interface Usage {
  readonly cores: number;
  /** Includes preallocation and the rounding of each write to whole blocks. */
  readonly diskBytes: number;
}

export async function usageDuring(
  cluster: ProcessCluster,
  work: () => Promise<unknown>,
): Promise<Usage[]> {
  const started = cluster.ids.map((id) => {
    const { processId } = cluster.process(id);
    return { processId, before: totalsOf(processId) };
  });
  const startMs = performance.now();
  await work();
  const seconds = (performance.now() - startMs) / 1000;
  return started.map(({ processId, before }) => {
    const after = totalsOf(processId);
    return {
      cores: (after.cpuSeconds - before.cpuSeconds) / seconds,
      diskBytes: (after.diskBytes - before.diskBytes) / seconds,
    };
  });
}

export function busiest(usages: readonly Usage[], what: keyof Usage): number {
  return Math.max(...usages.map((usage) => usage[what]));
}

function totalsOf(processId: number | undefined): { cpuSeconds: number; diskBytes: number } {
  const stat = readFileSync(`/proc/${processId}/stat`, 'utf8');
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 13);
  const io = readFileSync(`/proc/${processId}/io`, 'utf8');
  return {
    cpuSeconds: (Number(user) + Number(system)) / ticksPerSecond,
    diskBytes: Number(/^write_bytes: (\d+)/m.exec(io)?.[1]),
  };
}
