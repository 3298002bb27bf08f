/** Peak memory of one node while much more data than fits its caches passes through it. */
import { peakResidentBytes } from '../../test/support/peak-memory.js';
import { rate, table } from '../report.js';
import { StreamsCluster } from './loglog-streams.js';
import { openAppenders } from './stream-load.js';
import { verify } from './stream-requests.js';

const mib = 2 ** 20;
const totalMib = 1000;
const connections = 8;

/** Returns a Markdown table. */
export async function measureMemory(directory: string, signal: AbortSignal): Promise<string> {
  const cluster = await StreamsCluster.start(directory, 1);
  const row = async (what: string, work: () => Promise<unknown>): Promise<string[]> => {
    const beganMs = performance.now();
    await work();
    const mibPerSecond = (1000 * totalMib) / (performance.now() - beganMs);
    const peakMib = (await peakResidentBytes(cluster.processes.get('n1')?.processId)) / 2 ** 20;
    return [what, `${rate(mibPerSecond)} MiB/s`, `${rate(peakMib)} MiB`];
  };
  try {
    const appenders = await openAppenders(cluster.roots, connections, mib);
    const appendAll = () =>
      Promise.all(
        appenders.map(async (appender) => {
          while (appender.acknowledged < totalMib / connections) {
            signal.throwIfAborted();
            await appender.append();
          }
        }),
      );
    return table([
      [`one LogLog node, ${connections} connections`, 'throughput', 'peak resident memory'],
      await row(`append ${rate(totalMib)} MiB in requests of 1 MiB`, appendAll),
      await row('then read and verify all of it', () => Promise.all(appenders.map(verify))),
    ]).join('\n');
  } finally {
    await cluster.stop();
  }
}
