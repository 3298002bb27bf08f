/** What each node of a cluster consumes during some work, as Linux accounts for it. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { ProcessCluster } from '../../test/support/process-cluster.js';

/** USER_HZ, the unit of CPU time in /proc. */
const ticksPerSecond = 100;

/** Per second. */
export interface Usage {
  readonly cores: number;
  /** Includes preallocation and the rounding of each write to whole blocks. */
  readonly diskBytes: number;
  /** Sent and received on the TCP connections that are still open at the end. */
  readonly networkBytes: number;
}

export async function usageDuring(
  cluster: ProcessCluster,
  work: () => Promise<unknown>,
): Promise<Usage[]> {
  const earlier = new Map(connections().map(({ key, bytes }) => [key, bytes]));
  const started = cluster.ids.map((id) => {
    const { processId } = cluster.process(id);
    return { processId, before: totalsOf(processId) };
  });
  const startMs = performance.now();
  await work();
  const seconds = (performance.now() - startMs) / 1000;
  const ended = started.map((node) => ({ ...node, after: totalsOf(node.processId) }));
  const open = connections();
  return ended.map(({ processId, before, after }) => {
    const networkBytes = open
      .filter((connection) => connection.processId === processId)
      .reduce((sum, { key, bytes }) => sum + bytes - (earlier.get(key) ?? 0), 0);
    return {
      cores: (after.cpuSeconds - before.cpuSeconds) / seconds,
      diskBytes: (after.diskBytes - before.diskBytes) / seconds,
      networkBytes: networkBytes / seconds,
    };
  });
}

export function busiest(usages: readonly Usage[], what: keyof Usage): number {
  return Math.max(...usages.map((usage) => usage[what]));
}

function connections(): { key: string; processId: number; bytes: number }[] {
  const flags = ['--tcp', '--info', '--numeric', '--processes', '--no-header', '--oneline'];
  const lines = execFileSync('ss', flags, { encoding: 'utf8', maxBuffer: 2 ** 26 }).split('\n');
  return lines.map((line) => {
    const field = (name: string): number =>
      Number(new RegExp(`\\b${name}(\\d+)`).exec(line)?.[1] ?? 0);
    return {
      key: line.split(/\s+/).slice(3, 5).join(),
      processId: field('pid='),
      bytes: field('bytes_acked:') + field('bytes_received:'),
    };
  });
}

export function totalsOf(processId: number | undefined): { cpuSeconds: number; diskBytes: number } {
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
