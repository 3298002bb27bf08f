import t from 'tap';
import { entryLengthBytes, headerBytes } from '../../../proto/limits.js';
import { positionOf, sectorBytes, segmentName } from '../../../server/log/segment.js';
import { directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';

t.test(
  'a zeroed sector that covers the whole last batch loses no acknowledged entry',
  async (t) => {
    const cluster = await SimulatedCluster.start();
    const { clock } = cluster;
    const client = cluster.client();
    const leader = await cluster.leader();
    const [lagging, complete] = cluster.others(leader);
    const first = await clock.run(client.append('first'));
    // The second batch ends 50 bytes into a sector, and the third fits into the rest.
    const length =
      4 * sectorBytes - ((first.end + headerBytes + entryLengthBytes) % sectorBytes) + 50;
    const { end } = await clock.run(client.append(Buffer.alloc(length, 1)));
    await cluster.settled();
    lagging.crash();
    const { offset } = await clock.run(client.append('acknowledged'));
    complete.crash();
    leader.crash();
    leader.disk.zeroSectors(`${directory}/log/${segmentName(0)}`, positionOf(0, end), 1);

    const starts = [lagging.start(), leader.start()];
    await clock.pass(10_000);
    await clock.run(Promise.all([...starts, complete.start()]));
    await cluster.leader();
    await cluster.settled();
    const { batches } = await clock.run(client.readPage({ offset, limit: 1, node: leader.id }));
    t.match(batches.toString('latin1'), 'acknowledged');
  },
);
