/** Reads of a cluster whose disks another program has filled. */
import t from 'tap';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { isIntact, KiB, MiB, put, SmallCluster } from './small-cluster.js';
import { machineStatus } from '../../support/machine-log.js';

async function fill(small: SmallCluster): Promise<void> {
  small.volumeBytes = 0;
  await small.cluster.clock.pass(2000);
}

t.test('one node serves reads although its election does not fit on the disk', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: 1, size: 1, diskRoomBytes: 16 * MiB });
  const { clock } = cluster;
  const node = cluster.node('n1');
  const client = cluster.client('application');
  // It exceeds a segment, so the next batch needs a new one.
  const { end } = await clock.run(client.append(Buffer.alloc(100 * KiB, 1)));
  node.crash(1);
  node.disk.roomBytes = 0;
  await clock.run(node.start());
  for (const pauseMs of [0, 60_000]) {
    await clock.pass(pauseMs);
    t.equal((await clock.run(client.end({ timeoutMs: 2000 }))).end, end);
    t.match(await node.status(), { role: 'leader', durableOffset: end, stalled: /ENOSPC/ });
  }
  await t.rejects(clock.run(client.append('refused', { timeoutMs: 2000 })), /ENOSPC/);
  node.disk.roomBytes = 16 * MiB;
  t.ok((await clock.run(client.append('accepted'))).offset > end);
});

t.test('streams open behind such an election, and refuse writes with the reason', async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 16 * MiB });
  const { clock } = small.cluster;
  await small.run(put(small.on(), 'kept', 100 * KiB));
  small.crash('n1');
  await fill(small);
  const beganMs = clock.monotonicMs();
  await small.run(small.restart('n1'));
  t.ok(await small.run(isIntact(small.on(), 'kept', 100 * KiB)));
  const refusal = { code: 'RESOURCE_EXHAUSTED', message: /not enough disk space/ };
  await t.rejects(small.run(put(small.on(), 'new', KiB)), refusal);
  t.ok(clock.monotonicMs() - beganMs < 1500, 'nothing waits for a timeout');
  const { durableOffset, endOffset } = await machineStatus(small.cluster.node('n1'));
  t.ok(durableOffset < endOffset, 'the election is not written');
  small.volumeBytes = 16 * MiB;
  await clock.pass(3000);
  await t.resolves(small.run(put(small.on(), 'new', KiB)));
});

for (const size of [1, 3]) {
  t.test(`a stream with a TTL is read until it expires: ${size} nodes`, async (t) => {
    const small = await SmallCluster.start({ size, volumeBytes: 16 * MiB });
    const { clock } = small.cluster;
    const streams = small.on();
    await small.run(streams.create('renewed', { ttlSeconds: 60 }));
    await small.run(put(streams, 'plain', KiB));
    await fill(small);
    await clock.pass(30_000);
    const beganMs = clock.monotonicMs();
    t.ok(await small.run(isIntact(streams, 'renewed', 0)));
    t.ok(clock.monotonicMs() - beganMs < 1000, 'the read does not wait for its renewal');
    const warnings = () => small.logged.filter((line) => line.includes('cannot renew TTLs'));
    t.match(warnings(), [/free disk space .*"renewed"/]);
    await clock.pass(40_000);
    await t.rejects(small.run(isIntact(streams, 'renewed', 0)), { code: 'STREAM_NOT_FOUND' });
    t.equal(warnings().length, 1);
    t.ok(await small.run(isIntact(streams, 'plain', KiB)));
  });
}
