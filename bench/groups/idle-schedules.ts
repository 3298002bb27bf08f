/** The CPU time of schedules that are not due. */
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, Streams } from '../../index.js';
import { table } from '../report.js';
import { StreamsCluster } from '../streams/loglog-streams.js';

const schedules = 250;

/** Workers count as idle after 8 s, and V8 then collects the garbage of their start. */
const settleMs = 20_000;
const measureMs = 30_000;

/** The share of a core that this process and the busiest node use. */
async function idleCores(cluster: StreamsCluster): Promise<string[]> {
  await sleep(settleMs);
  const processIds = [
    process.pid,
    ...[...cluster.processes.values()].map((node) => node.processId),
  ];
  const before = processIds.map((id) => cpuSecondsOf(id));
  await sleep(measureMs);
  const [client = 0, ...nodes] = processIds.map(
    (id, index) => (1000 * (cpuSecondsOf(id) - (before[index] ?? 0))) / measureMs,
  );
  return [client, Math.max(...nodes)].map((cores) => `${(100 * cores).toFixed(1)} %`);
}

export async function measureIdleSchedules(directory: string): Promise<string[]> {
  const cluster = await StreamsCluster.start(directory, 3);
  try {
    await using client = await connect(cluster.addresses);
    const rows: string[][] = [];
    for (const replica of [false, true]) {
      await using streams = await Streams.open(client, { replica });
      for (let i = 0; i < schedules; i += 1)
        await streams.schedule(`yearly-${i}`, '@yearly', () => {}, { timeZone: 'Europe/Berlin' });
      const title = `${schedules} yearly schedules, ${replica ? 'client with a replica' : 'stateless client'}`;
      rows.push([title, ...(await idleCores(cluster))]);
    }
    rows.push(['no workers', ...(await idleCores(cluster))]);
    return table([['idle, share of one core', 'client', 'busiest node'], ...rows]);
  } finally {
    await cluster.stop();
  }
}

/** USER_HZ, the unit of CPU time in /proc. */
const ticksPerSecond = 100;

function cpuSecondsOf(processId: number | undefined): number {
  const stat = readFileSync(`/proc/${processId}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const [user, system] = fields.slice(11, 13);
  return (Number(user) + Number(system)) / ticksPerSecond;
}
