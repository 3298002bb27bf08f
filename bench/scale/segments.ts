/** What the length of the log costs: memory, and the time of a restart. */
import { join } from 'node:path';
import { fill } from '../../cli/commands/bench/client-load.js';
import type { Row, ScaleOptions } from './row.js';
import { mebibytes } from './row.js';
import { ScaleCluster } from './scale-cluster.js';
import { appendRate } from './turns.js';

/** The smallest size of a segment. */
const segmentBytes = 64 * 1024;
const flags = ['--segment-bytes', `${segmentBytes}`];

export async function measureSegments(options: ScaleOptions): Promise<Row[]> {
  const { directory, segments } = options;
  await using short = await ScaleCluster.start(join(directory, 'short'), 3, flags);
  await using long = await ScaleCluster.start(join(directory, 'long'), 3, flags);
  await fill(long.client, { entryBytes: 16 * 1024, totalBytes: segments * segmentBytes });
  const span = { seconds: options.seconds, warmUpSeconds: 0 };
  for (const { client } of [short, long]) await appendRate(100, 256)(client, span);
  const memory = await Promise.all([short, long].map(largestNode));
  const id = await long.follower();
  const stopped = await long.restart(id, 'stopped');
  const killed = await long.restart(id, 'killed');
  return [
    ['resident memory of the largest node: new log / long log', memory.join(' / ')],
    [
      'restart time of a follower of the long log: after shutdown / kill',
      `${Math.round(stopped)} / ${Math.round(killed)} ms`,
    ],
  ];
}

async function largestNode(cluster: ScaleCluster): Promise<string> {
  return mebibytes(Math.max(...(await cluster.status()).map(({ residentBytes }) => residentBytes)));
}
