/** Three worker processes drain sharded streams while they and the leader are killed. */
import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { connect, Streams } from '../../index.js';
import { sized } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Handled } from './deliveries.js';
import { checkDeliveries } from './deliveries.js';
import { all, json } from './simulated-streams.js';
import { StreamsProcesses } from './streams-processes.js';
import { machineLog } from '../support/machine-log.js';

const paths = Array.from({ length: sized(20, 1000) }, (_, i) => `orders/${i}`);
const appendsPerStream = 100;

t.test('nothing is missed or reordered, and only the poisoned stream is parked', async (t) => {
  const cluster = await StreamsProcesses.start(t, 3);
  const workers: ChildProcess[] = [];
  const directory = await temporaryDirectory(t, async () =>
    workers.forEach((worker) => worker.kill('SIGKILL')),
  );
  const main = new URL('group-worker-main.js', import.meta.url);
  const startWorker = () =>
    workers.push(
      fork(main, [join(directory, `${workers.length}.jsonl`), ...cluster.addresses], {
        execArgv: [],
      }),
    );
  await using client = await connect(cluster.addresses);
  await using streams = await Streams.open(client, { replica: false });
  await streams.shard('orders/', { logs: 3 });
  await Promise.all(paths.map((path) => streams.create(path, json)));
  for (let count = 0; count < 3; count += 1) startWorker();
  for (let value = 0; value < appendsPerStream; value += 1) {
    const producer = { id: 'shop', epoch: 0, sequence: value };
    const appended = Promise.all(paths.map((path) => streams.append(path, [value], { producer })));
    if (value === 30 || value === 70) {
      const { leader } = await machineLog(client).status();
      await cluster.killNodes([leader ?? 'n1']);
      await cluster.restart(leader ?? 'n1');
    } else if (value > 40 && value % 20 === 0) {
      workers.at(-3)?.kill('SIGKILL');
      startWorker();
    }
    await appended;
  }
  for (let isDone = false; !isDone; await sleep(500)) {
    const [group] = await streams.groups.list();
    isDone = group !== undefined && !group.scanning && group.pending + group.leased === 0;
  }
  const files = (await readdir(directory)).filter((name) => name.endsWith('.jsonl'));
  const texts = await Promise.all(files.map((name) => readFile(join(directory, name), 'utf8')));
  const handled = texts.flatMap((text) =>
    text
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line) as Handled),
  );
  const counts = checkDeliveries(handled);
  t.same(
    paths
      .filter((path) => counts.get(path) !== appendsPerStream)
      .map((path) => [path, counts.get(path)]),
    [['orders/13', 50]],
  );
  t.same(
    (await all(streams.groups.failures('billing'))).map(({ kind, path }) => [kind, path]),
    [['parked', 'orders/13']],
  );
  const staleFence = await readFile(join(directory, 'blocked'), 'utf8');
  t.ok(
    handled.some(
      ({ path, value, fence }) => path === 'orders/7' && value === 5 && fence > staleFence,
    ),
    'another worker took over from the blocked one',
  );
  t.comment(`${handled.length} deliveries by ${files.length} processes`);
});
