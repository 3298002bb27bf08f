/** What the worker thread of an embedded node costs, compared with `thread: false`. */
import { join } from 'node:path';
import { Node } from '../../index.js';
import type { Row, ScaleOptions } from './row.js';
import { appendRate, ratiosToFirst } from './turns.js';

export async function measureThread(options: ScaleOptions): Promise<Row[]> {
  const start = (thread: boolean): Promise<Node> =>
    Node.start({
      id: 'n1',
      clusterName: 'bench',
      directory: join(options.directory, String(thread)),
      thread,
    });
  await using threaded = await start(true);
  await using inline = await start(false);
  await using one = threaded.client();
  await using other = inline.client();
  const rows: Row[] = [];
  for (const inFlight of [1, 256]) {
    rows.push([
      `one embedded node, 100 B, concurrency ${inFlight}: default ÷ \`thread: false\``,
      await ratiosToFirst([other, one], options, appendRate(100, inFlight)),
    ]);
  }
  return rows;
}
