/** The peak memory of nodes while much more data than fits their caches passes through them. */
import { fill } from '../../cli/commands/bench/client-load.js';
import { formatSize } from '../../common/wording.js';
import { peakResidentBytes } from '../../test/support/peak-memory.js';
import type { Row, ScaleOptions } from './row.js';
import { mebibytes } from './row.js';
import { ScaleCluster } from './scale-cluster.js';

const entryBytes = 16 * 2 ** 10;

export async function measureMemory({ directory, totalBytes }: ScaleOptions): Promise<Row[]> {
  const cluster = await ScaleCluster.start(directory, 3);
  try {
    await fill(cluster.client, { entryBytes, totalBytes });
    const peaks = await Promise.all(
      (await cluster.status()).map(({ processId }) => peakResidentBytes(processId)),
    );
    return [
      [
        `peak resident memory of each node after ${formatSize(totalBytes)} in entries of 16 KiB`,
        peaks.map(mebibytes).join(' / '),
      ],
    ];
  } finally {
    await cluster.stop();
  }
}
