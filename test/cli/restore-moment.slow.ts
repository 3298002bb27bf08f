/** Workers whose position is in one log and whose effect is in another lose no work in a restore of three busy processes. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import type { LogLog } from '../../index.js';
import { open } from '../../index.js';
import { collect, textsOf } from '../client/helpers.js';
import { StreamsProcesses } from '../streams/streams-processes.js';
import { until } from '../support/embedded-cluster.js';
import { sized } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Shell } from './shell.js';

const options = { handleSignals: false, logger: quiet };

/** A group appends an entry for each order, and a consumer sets a key for each entry. */
async function startWorkers({ client, keys, streams }: LogLog): Promise<() => Promise<unknown>> {
  const workers = [
    await streams.consume('billing', { prefix: 'orders/' }, async ({ path }) => {
      await client.append(path);
    }),
    await client.consume('receipts', ({ data }) => keys.set(String(data), true)),
  ];
  return () => Promise.all(workers.map((worker) => worker.close()));
}

/** The orders that have no entry or no key. */
async function unfinished({ client, keys, streams }: LogLog): Promise<string[]> {
  const entries = new Set(textsOf(await collect(client.read())));
  const [orders, done] = [new Set(entries), new Set<string>()];
  for await (const { key } of keys.list('orders/')) done.add(key);
  for await (const { path } of streams.list()) orders.add(path);
  return [...orders].filter((path) => !entries.has(path) || !done.has(path));
}

t.test('after a restore, the workers finish every restored order', async (t) => {
  let stopCluster = async (): Promise<unknown> => undefined;
  const root = await temporaryDirectory(t, () => stopCluster());
  const archive = pathToFileURL(join(root, 'archive')).href;
  const flags = ['--archive', archive, '--archive-interval', '1s'];
  const cluster = await StreamsProcesses.start(t, 3, flags);
  stopCluster = () => cluster.stop();
  await using loglog = await open({ cluster: cluster.addresses, ...options });
  const stopWorkers = await startWorkers(loglog);
  let [isOrdering, count] = [true, 0];
  const ordering = (async () => {
    for (; isOrdering; await sleep(20))
      await loglog.streams.append(`orders/${(count += 1)}`, { count }, { expect: null });
  })();
  await until('the first orders', () => count > 100);
  const restored: string[] = [];
  for (let round = 0; round < sized(1, 4); round += 1) {
    await new Shell(cluster.addresses).output(['backup', join(root, 'backup')]);
    for (const source of [join(root, 'backup'), archive]) {
      const directory = join(root, `restored-${restored.length}`);
      const result = await new Shell().json('restore', source, '--data', directory);
      t.ok(result.streams > 0, `${result.streams} orders in ${source}`);
      restored.push(directory);
    }
  }
  isOrdering = false;
  await ordering;
  await stopWorkers();
  for (const directory of restored) {
    await using copy = await open({ directory, ...options });
    const stop = await startWorkers(copy);
    await until('the workers', async () => (await unfinished(copy)).length === 0).catch(() => {});
    t.strictSame(await unfinished(copy), [], directory);
    await stop();
  }
});
