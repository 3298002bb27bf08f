/** Old entries that the leader removes by itself. */
import t from 'tap';
import type { Client } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { quiet } from '../../../common/logger.js';
import type { NodeOptions } from '../../../server/settings/options.js';
import { collect } from '../../client/helpers.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const segmentBytes = 64 * 1024;
const entryBytes = 10_000;

/** Of bases, checkpoints, identity and hard state. */
const otherBytesMax = 64 * 1024;

async function started(node: Partial<NodeOptions>, diskRoomBytes = Infinity) {
  const removals: string[] = [];
  const warnings: object[] = [];
  const messages: string[] = [];
  const warn = (fields: object, message: string) => {
    messages.push(message);
    if ('cursors' in fields) warnings.push(fields);
  };
  const countWarnings = (text: string) => messages.filter((each) => each.includes(text)).length;
  const info = (fields: object, message: string) => {
    if (message === 'removed old entries' && 'reason' in fields)
      removals.push(String(fields.reason));
  };
  const options = { ...node, logger: { ...quiet, info, warn } };
  const cluster = await SimulatedCluster.start({
    node: options,
    diskRoomBytes,
    diskDelayMs: () => 1,
  });
  return {
    cluster,
    client: cluster.client(),
    clock: cluster.clock,
    removals,
    warnings,
    countWarnings,
  };
}

/** 400 kB/s: the disks take 1 ms for each operation. */
async function append(cluster: SimulatedCluster, client: Client, count: number): Promise<void> {
  for (let i = 0; i < count; i += 1) {
    await client.append(Buffer.alloc(entryBytes, i));
    await cluster.sleep(20);
  }
}

/** Looks at the disks every millisecond; returns the most that was used on one. */
function watchDisks(cluster: SimulatedCluster): () => number {
  let most = 0;
  const look = () => {
    for (const { disk } of cluster.nodes) most = Math.max(most, disk.usedBytes);
    cluster.clock.after(1, look);
  };
  look();
  return () => most;
}

t.test('a log that grows all the time stays within its length on every disk', async (t) => {
  const retainBytes = 16 * segmentBytes;
  const { cluster, client, clock, removals } = await started({ retainBytes });
  const mostUsed = watchDisks(cluster);
  await clock.run(append(cluster, client, 500));
  t.ok(mostUsed() < 1.1 * retainBytes + segmentBytes + otherBytesMax, `used ${mostUsed()} bytes`);
  t.match(removals[0], /^the log has \d+ bytes, and retainBytes is 1048576$/);
  const kept = await clock.run(collect(client.read()));
  t.ok(kept.length * entryBytes > retainBytes - 2 * segmentBytes, 'no more is removed than that');
  await cluster.close();
});

t.test('a machine that starts while a trim is being prepared keeps its entries', async (t) => {
  const options = { retainAgeMs: 10_000, keepHistory: true };
  const cluster = await SimulatedCluster.start({ size: 1, node: options });
  const { clock } = cluster;
  const node = cluster.node('n1');
  const client = await clock.run(cluster.client()[internal].machineClient());
  await clock.run(append(cluster, client, 20));
  let reads = 0;
  let saving: Promise<void> | undefined;
  await clock.pass(5000);
  // The base at the latest roll is in memory, so this entry causes a later roll.
  await clock.run(append(cluster, client, 1));
  await clock.pass(2000);
  // The leader reads the segments to compute the base. Their ages come from the cache.
  node.diskDelayMs = (operation) => {
    if (operation !== 'read') return 0;
    reads += 1;
    saving ??= client.cursor('machine/late').save(0);
    return 100;
  };
  await clock.pass(20_000);
  await saving;
  t.ok(reads > 0, 'a trim was prepared');
  t.match((await clock.run(client.status())).nodes, [{ firstOffset: 0 }]);
});

t.test('a node that gets the log is not overtaken again and again', async (t) => {
  const { cluster, client, clock } = await started({ retainBytes: 4 * segmentBytes });
  await clock.run(append(cluster, client, 50));
  const leader = await cluster.leader();
  const [replaced] = cluster.others(leader);
  replaced.crash();
  replaced.disk.wipe();
  // To store a base takes longer than to fill a segment.
  replaced.diskDelayMs = () => 8;
  const writing = append(cluster, client, 400);
  await clock.run(replaced.start());
  await clock.pass(4000);
  for (let second = 0; second < 4; second += 1) {
    await clock.pass(1000);
    const { firstOffset } = await leader.status();
    t.ok((await replaced.status()).durableOffset >= firstOffset);
  }
  await clock.run(writing);
  await cluster.close();
});

t.test('for a node that never gets it the log becomes twice as long, and no longer', async (t) => {
  const retainBytes = 4 * segmentBytes;
  const { cluster, client, clock } = await started({ retainBytes });
  const leader = await cluster.leader();
  const [stuck] = cluster.others(leader);
  stuck.disk.stallWrites();
  const lengths: number[] = [];
  for (let round = 0; round < 20; round += 1) {
    await clock.run(append(cluster, client, 10));
    const { firstOffset, endOffset } = await leader.status();
    lengths.push(endOffset - firstOffset);
  }
  const longest = Math.max(...lengths);
  t.ok(longest > 1.5 * retainBytes && longest < 2 * retainBytes + 2 * segmentBytes);
  await cluster.close();
});

t.test('what a cursor has not read is kept, up to twice the length', async (t) => {
  const retainBytes = 4 * segmentBytes;
  const { cluster, client, clock, warnings } = await started({ retainBytes });
  const cursor = client.cursor('billing');
  t.equal(await clock.run(cursor.position()), undefined);
  await clock.run(cursor.save(0));
  await clock.run(append(cluster, client, 45));
  t.equal((await clock.run(collect(client.read()))).length, 45);
  t.same(warnings, []);
  // A cursor that has gone on is no longer waited for.
  const { end } = await clock.run(client.end());
  await clock.run(cursor.save(end));
  await clock.pass(3000);
  t.ok((await clock.run(collect(client.read()))).length * entryBytes <= retainBytes);
  await clock.run(append(cluster, client, 80));
  await clock.pass(1000);
  const left = (await clock.run(collect(client.read()))).length * entryBytes;
  t.ok(left > retainBytes && left <= 2 * retainBytes);
  t.match(warnings, [{ cursors: ['billing'] }]);
  await cluster.close();
});

t.test('what replicated state needs is kept, however long the log becomes', async (t) => {
  const { cluster, clock } = await started({ retainBytes: 2 * segmentBytes });
  const client = await clock.run(cluster.client()[internal].machineClient());
  const cursor = client.cursor('machine/accounts');
  await clock.run(cursor.save(0));
  await clock.run(append(cluster, client, 60));
  await clock.pass(3000);
  t.equal((await clock.run(collect(client.read()))).length, 60);
  await cluster.close();
});

t.test('entries are removed when the newest of their segment is too old', async (t) => {
  const { cluster, client, clock, removals } = await started({ retainAgeMs: 60_000 });
  const countKept = async () => (await clock.run(collect(client.read()))).length;
  // They fill the first segment. The second one begins 50 seconds later.
  await clock.run(append(cluster, client, 6));
  await clock.pass(50_000);
  await clock.run(append(cluster, client, 10));
  await clock.pass(5000);
  t.equal(await countKept(), 16);
  await clock.pass(10_000);
  t.equal(await countKept(), 10);
  t.match(removals, [/^the newest of them is from .*, and retainAgeMs is 60000$/]);
  await clock.pass(120_000);
  t.equal(await countKept(), 0, 'also those of a segment that never became full');
  await cluster.close();
});

t.test('old entries make room before the disk is full', async (t) => {
  const diskRoomBytes = 20 * segmentBytes;
  const retainFreeBytes = 8 * segmentBytes;
  const { cluster, client, clock, removals, countWarnings } = await started(
    { retainFreeBytes },
    diskRoomBytes,
  );
  for (let round = 0; round < 10; round += 1) {
    await clock.run(append(cluster, client, 20));
    await clock.pass(3000);
    for (const { disk } of cluster.nodes) t.ok(disk.usedBytes <= diskRoomBytes - retainFreeBytes);
  }
  t.match(removals[0], /^\d+ bytes are free, and retainFreeBytes is 524288$/);
  t.equal(countWarnings('other files'), 0);
  await cluster.close();
});

t.test('without these options everything is kept', async (t) => {
  const { cluster, client, clock, removals } = await started({});
  await clock.run(append(cluster, client, 50));
  await clock.pass(60_000);
  t.equal((await clock.run(collect(client.read()))).length, 50);
  t.same(removals, []);
  await cluster.close();
});

t.test('a writer at full speed cannot outrun trimming on any node', async (t) => {
  const retainBytes = 8 * segmentBytes;
  const { cluster, client, clock } = await started({ retainBytes });
  const [slow] = cluster.others(await cluster.leader());
  slow.diskDelayMs = (operation) => (operation === 'read' ? 30 : 1);
  const mostUsed = watchDisks(cluster);
  for (let i = 0; i < 300; i += 1) await clock.run(client.append(Buffer.alloc(entryBytes)));
  t.ok(mostUsed() <= retainBytes + 3 * segmentBytes + otherBytesMax, `used ${mostUsed()} bytes`);
  await cluster.close();
});

const yearMs = 365 * 86_400_000;

t.test('retention by age resumes after the clock was a year ahead, across restarts', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1, node: { retainAgeMs: 60_000 } });
  const [node, client, { clock }] = [cluster.node('n1'), cluster.client(), cluster];
  node.clock.jump(yearMs);
  await clock.run(append(cluster, client, 1));
  node.clock.jump(-yearMs);
  await clock.run(append(cluster, client, 19));
  await clock.pass(50_000);
  t.equal((await node.status()).firstOffset, 0, 'nothing is removed early');
  node.crash();
  await clock.run(node.start());
  await clock.pass(20_000);
  t.equal((await clock.run(collect(client.read()))).length, 0);
  await cluster.close();
});

t.test('a clock that was a year behind does not make recent entries expire', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1, node: { retainAgeMs: 60_000 } });
  const node = cluster.node('n1');
  await cluster.clock.run(append(cluster, cluster.client(), 20));
  for (const jumpMs of [-yearMs, yearMs]) {
    node.clock.jump(jumpMs);
    await cluster.clock.pass(5000);
    t.equal((await node.status()).firstOffset, 0);
  }
  await cluster.close();
});

t.test('a limit on free space that the log cannot meet warns once', async (t) => {
  const { cluster, client, clock, countWarnings } = await started(
    { retainFreeBytes: 50 * segmentBytes },
    40 * segmentBytes,
  );
  for (let round = 0; round < 3; round += 1) {
    await clock.run(append(cluster, client, 20));
    await clock.pass(3000);
  }
  t.equal(countWarnings('other files fill the disk'), 1);
  await cluster.close();
});

t.test('a new named log without limits warns if the nodes have one', async (t) => {
  for (const [options, count] of [
    [{ retainAgeMs: 60_000 }, 1],
    [{}, 0],
  ] as const) {
    const { cluster, client, clock, countWarnings } = await started(options);
    await clock.pass(2000);
    await clock.run(client.logs.create('limited', { retention: { retainAgeMs: 60_000 } }));
    for (let i = 0; i < 2; i += 1) await clock.run(client.logs.create('unlimited'));
    t.equal(countWarnings('do not apply to named logs'), count);
    await cluster.close();
  }
});

t.test('a follower that is too full for a trim asks for a restart, which frees it', async (t) => {
  const { cluster, client, clock, countWarnings } = await started({});
  await clock.run(append(cluster, client, 60));
  await cluster.settled();
  const [follower] = cluster.others(await cluster.leader());
  follower.disk.roomBytes = follower.disk.usedBytes;
  await clock.run(append(cluster, client, 120));
  const { firstOffset } = await clock.run(client.trim((await clock.run(client.end())).end));
  await clock.pass(20_000);
  t.equal((await follower.status()).firstOffset, 0);
  t.equal(countWarnings('too full to record a trim'), 1);
  follower.crash();
  await clock.run(follower.start());
  await cluster.settled();
  t.equal((await follower.status()).firstOffset, firstOffset);
  await cluster.close();
});
