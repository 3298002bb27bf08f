import t from 'tap';
import type { Client } from '../../../client/client.js';
import { LogLogError } from '../../../proto/errors.js';
import type { NodeStatus } from '../../../proto/node-status.js';
import { collect, numbered, textsOf } from '../../client/helpers.js';
import { segmentsIn } from '../../../server/log/segment.js';
import { directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';

/** Entries that take several segments of 64 KiB. */
const entryBytes = 2000;

async function fill(client: Client, from: number, count: number): Promise<void> {
  const writer = client.writer({ batchBytes: 4000 });
  const padding = ' '.repeat(entryBytes);
  for (let i = from; i < from + count; i += 1) await writer.write(`entry ${i}${padding}`);
  await writer.close();
}

function named(texts: readonly string[]): string[] {
  return texts.map((text) => text.trimEnd());
}

async function filled(count = 200): Promise<{ cluster: SimulatedCluster; client: Client }> {
  const cluster = await SimulatedCluster.start();
  const client = cluster.client();
  await cluster.clock.run(fill(client, 0, count));
  return { cluster, client };
}

/** Each of these nodes has trimmed its log to the same offset, which none of its files is before. */
async function trimmed(
  cluster: SimulatedCluster,
  firstOffset: number,
  among: readonly SimulatedNode[] = cluster.nodes,
): Promise<NodeStatus[]> {
  await cluster.until('every node to trim its log', async () => {
    const statuses = await Promise.all(among.map((node) => node.status()));
    return statuses.every((status) => status.firstOffset === firstOffset);
  });
  return cluster.settled(among);
}

async function segmentsOf({ disk }: SimulatedNode): Promise<string[]> {
  const names = await disk.list(segmentsIn(directory));
  return names.filter((name) => name.endsWith('.segment'));
}

t.test('what is trimmed is gone on every node, and the rest is there', async (t) => {
  const { cluster, client } = await filled();
  const { clock } = cluster;
  const entries = await clock.run(collect(client.read()));
  const before = entries[120]?.offset ?? 0;
  const { firstOffset } = await clock.run(client.trim(before));
  t.ok(firstOffset <= before && firstOffset > before - 70_000, 'whole segments are removed');
  await trimmed(cluster, firstOffset);
  const kept = entries.filter(({ offset }) => offset >= firstOffset);
  for (const node of cluster.nodes) {
    t.strictSame(await clock.run(collect(client.read({ node: node.id }))), kept);
    const [oldest] = await segmentsOf(node);
    t.equal(Number(oldest?.slice(0, 16)), firstOffset);
    const names = await node.disk.list(directory);
    t.equal(names.filter((name) => name.startsWith('base-')).length, 2, 'two copies of the base');
  }
  await t.rejects(clock.run(collect(client.read({ from: 0 }))), {
    code: 'OFFSET_TRIMMED',
    firstOffset,
  });
  t.strictSame(await clock.run(client.trim(before)), { firstOffset }, 'to repeat it is harmless');
  const beyond = clock.run(client.trim(2 ** 40));
  await t.rejects(beyond, { code: 'OFFSET_BEYOND_END' });
  await cluster.close();
});

t.test('a new leader does not deny what the old one has acknowledged', async (t) => {
  const { cluster } = await filled(10);
  const old = await cluster.leader();
  const others = cluster.others(old);
  const { endOffset } = await old.status();
  for (const { id } of cluster.nodes) cluster.peers.slow(id, () => 20);
  cluster.peers.passes = (from, _to, message) => from !== old.id || !('offeredOffset' in message);
  const { signal } = new AbortController();
  const appending = old.service.append({ entries: [Buffer.from('last')] }, signal);
  await cluster.until('the others to have the entry', async () => {
    const statuses = await Promise.all(others.map((node) => node.status()));
    return statuses.every((status) => status.endOffset > endOffset);
  });
  // They do not hear that it is committed.
  for (const { id } of others) cluster.peers.cutOneWay(old.id, id);
  const { end } = await cluster.clock.run(appending);
  const next = await cluster.leader(others);
  t.ok((await next.status()).commitOffset < end);
  t.same(await cluster.clock.run(next.service.trim({ before: end }, signal)), { firstOffset: 0 });
  await cluster.close();
});

t.test('a trimmed log survives restarts, and is trimmed again', async (t) => {
  const { cluster, client } = await filled();
  const { clock } = cluster;
  for (const round of [1, 2, 3]) {
    const { end } = await clock.run(client.end());
    const { firstOffset } = await clock.run(client.trim(end));
    await trimmed(cluster, firstOffset);
    for (const node of cluster.nodes) node.crash(round);
    await clock.run(Promise.all(cluster.nodes.map((node) => node.start())));
    await clock.run(fill(client, 200 * round, 200));
    const texts = textsOf(await clock.run(collect(client.read())));
    const all = numbered(200 * (round + 1));
    t.strictSame(named(texts), all.slice(-texts.length));
    t.ok(texts.length >= 200 && texts.length < 240);
  }
  await cluster.close();
});

t.test('a node that missed what was trimmed gets the base of the leader', async (t) => {
  const { cluster, client } = await filled();
  const { clock } = cluster;
  const leader = await cluster.leader();
  const [late, other] = cluster.others(leader);
  late.crash();
  await clock.run(fill(client, 200, 200));
  await clock.run(client.append('known', { key: 'once' }));
  const { end } = await clock.run(client.end());
  const { firstOffset } = await clock.run(client.trim(end));
  await clock.run(late.start());
  await trimmed(cluster, firstOffset);
  // It can lead, and knows what the trimmed log said.
  other.crash();
  await clock.run(client.transfer(late.id));
  const { existing } = await clock.run(client.append('known', { key: 'once' }));
  t.ok(existing, 'the key is in the base');
  await clock.run(other.start());
  await cluster.settled();
  await cluster.close();
});

t.test('a log is trimmed while a node copies it', async (t) => {
  const node = { recentBytesMax: 2 ** 20 };
  const cluster = await SimulatedCluster.start({ node, diskDelayMs: () => 1 });
  const client = cluster.client();
  const { clock } = cluster;
  const leader = await cluster.leader();
  const [late] = cluster.others(leader);
  late.crash();
  await clock.run(fill(client, 0, 3000));
  const { end } = await clock.run(client.end());
  await clock.run(late.start());
  await cluster.until('the copy to begin', async () => (await late.status()).endOffset > 0);
  const { firstOffset } = await clock.run(client.trim(end));
  await trimmed(cluster, firstOffset);
  t.equal(leader.failure, null);
  await cluster.close();
});

t.test('a read that waits for the disk learns that its entries were removed', async (t) => {
  const node = { recentBytesMax: 2 ** 20 };
  const cluster = await SimulatedCluster.start({ node, diskDelayMs: () => 1 });
  const client = cluster.client();
  const { clock } = cluster;
  await clock.run(fill(client, 0, 1500));
  const leader = await cluster.leader();
  const { end } = await clock.run(client.end());
  const trimming = client.trim(end);
  const { signal } = new AbortController();
  const codes = new Set<string>();
  const reading = async () => {
    for (;;) {
      try {
        await leader.service.read({ offset: 0, limit: 2 ** 20, waitMs: 0 }, signal);
      } catch (error) {
        if (error instanceof LogLogError) return codes.add(error.code);
        throw error;
      }
    }
  };
  await clock.run(Promise.all([trimming, ...Array.from({ length: 200 }, reading)]));
  t.same([...codes], ['OFFSET_TRIMMED']);
  t.equal(leader.failure, null);
  await cluster.close();
});

t.test('a node that cannot read what it has to delete gets the base of another', async (t) => {
  const { cluster, client } = await filled();
  const { clock } = cluster;
  const [corrupt] = cluster.others(await cluster.leader());
  await clock.run(corrupt.stop());
  const [oldest = ''] = await segmentsOf(corrupt);
  corrupt.disk.flipBit(`${segmentsIn(directory)}/${oldest}`, 10_000);
  const { end } = await clock.run(client.end());
  const { firstOffset } = await clock.run(client.trim(end));
  await trimmed(
    cluster,
    firstOffset,
    cluster.nodes.filter((node) => node !== corrupt),
  );
  await clock.run(corrupt.start());
  await trimmed(cluster, firstOffset);
  t.equal((await segmentsOf(corrupt)).length, 1);
  await cluster.close();
});

t.test('a node with an empty disk joins a cluster that has trimmed its log', async (t) => {
  const { cluster, client } = await filled();
  const { clock } = cluster;
  const { end } = await clock.run(client.end());
  const { firstOffset } = await clock.run(client.trim(end));
  await trimmed(cluster, firstOffset);
  const [replaced] = cluster.others(await cluster.leader());
  replaced.crash();
  replaced.disk.wipe();
  await clock.run(replaced.start());
  await trimmed(cluster, firstOffset);
  const status = await replaced.status();
  t.ok(status.admitted && status.incarnation > 1);
  await clock.run(client.append('after'));
  await cluster.settled();
  await cluster.close();
});
