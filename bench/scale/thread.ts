/** What the worker thread of an embedded node costs, compared with `thread: false`. */
import { join } from 'node:path';
import { appendFor } from '../../cli/commands/bench/client-load.js';
import { Node } from '../../index.js';
import { withRange } from '../compare/ratios.js';
import type { Row, ScaleOptions } from './row.js';

const turnSeconds = 0.5;

export async function measureThread({ directory, seconds }: ScaleOptions): Promise<Row[]> {
  const start = (thread: boolean): Promise<Node> =>
    Node.start({
      id: 'n1',
      clusterName: 'bench',
      directory: join(directory, String(thread)),
      thread,
    });
  await using threaded = await start(true);
  await using inline = await start(false);
  await using one = threaded.client();
  await using other = inline.client();
  const rows: Row[] = [];
  for (const inFlight of [1, 256]) {
    const load = { seconds: turnSeconds, warmUpSeconds: 0, entryBytes: 100, inFlight };
    const ratios: number[] = [];
    // The first two turns warm up.
    for (let turn = -2; turn * turnSeconds < seconds; turn += 1) {
      const ratio = (await appendFor(one, load)).entries / (await appendFor(other, load)).entries;
      if (turn >= 0) ratios.push(ratio);
    }
    rows.push([
      `one embedded node, 100 B, concurrency ${inFlight}: default ÷ \`thread: false\``,
      withRange(ratios, 'ratio'),
    ]);
  }
  return rows;
}
