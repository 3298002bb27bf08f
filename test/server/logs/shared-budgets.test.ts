/** What the logs of a node share. */
import t from 'tap';
import { Metronome } from '../../../common/metronome.js';
import { coldBytesMax } from '../../../server/archive/cold-cache.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { evicting, url } from '../archive/archived-cluster.js';
import { LogsCluster, signal } from './logs-cluster.js';

t.test('callbacks run together, from their subscription to their cancellation', async (t) => {
  const clock = new VirtualClock();
  const startMs = clock.monotonicMs();
  const metronome = new Metronome(clock, 100);
  const calls: string[] = [];
  const record = (name: string) => calls.push(`${name} ${clock.monotonicMs() - startMs}`);
  const first = metronome.subscribe(() => {
    if (record('a') === 3) second.cancel();
  });
  await clock.pass(30);
  const second = metronome.subscribe(() => record('b'));
  await clock.pass(200);
  first.cancel();
  await clock.pass(200);
  metronome.subscribe(() => record('c'));
  await clock.pass(150);
  t.strictSame(calls, ['a 100', 'b 100', 'a 200', 'c 530']);
});

t.test('cold reads of all logs share one cache, and never see bytes of another log', async (t) => {
  const site = await LogsCluster.start(1, { node: { ...evicting, segmentBytesMax: 2 ** 22 } });
  const entryBytes = 3 * 2 ** 20;
  const names = Array.from({ length: Math.ceil(coldBytesMax / entryBytes) }, (_, i) => `l${i}`);
  const ids: string[] = [];
  for (const [index, name] of names.entries()) {
    const { id = '' } = await site.run(
      site.admin.logs.create(name, { retention: { retainBytes: evicting.retainBytes } }),
    );
    ids.push(id);
    for (let i = 0; i < 2; i += 1)
      await site.run(site.admin.log(name).append(Buffer.alloc(entryBytes, index)));
  }
  await site.pass(10_000);
  const byteOf = async (index: number) => {
    const request = { clusterId: String(ids[index]), offset: 2 ** 20, limit: 1, waitMs: 0 };
    const page = await site.run(site.cluster.node('n1').service.read(request, signal));
    return page.batches[2 ** 20];
  };
  for (const index of names.keys()) t.equal(await byteOf(index), index);
  const downloadsFor = async (index: number) => {
    const { calls } = site.cluster.objectStore(`${url}/logs/l${index}`);
    const before = calls.get;
    await byteOf(index);
    return calls.get - before;
  };
  t.equal(await downloadsFor(names.length - 1), 0);
  t.equal(await downloadsFor(0), 1, 'the last log has displaced the first');
});
