/** Takes a cluster through every kind of write, each of which fails once on one node. */
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { largeWriteBytes, MixedCluster } from './mixed-cluster.js';
import { churn, MiB } from './small-cluster.js';

/** `node` has the faults, and `other` takes the writes. */
type Episode = (mixed: MixedCluster, node: SimulatedNode, other: SimulatedNode) => Promise<void>;

const episodes: Readonly<Record<string, Episode>> = {
  async 'writes and reclaiming'(mixed, node, other) {
    await mixed.write(node.id, 6);
    await reclaim(mixed, other);
  },

  async 'large writes to a new log'({ small }) {
    await small.admin.logs.create('large', { timeoutMs: 120_000 });
    const log = small.admin.log('large');
    // A node that has fallen behind combines writes, and each failure restarts its count of large ones.
    for (let i = 0; i < 64; i += 1) {
      await log.append(Buffer.alloc(largeWriteBytes));
      await small.cluster.sleep(500);
    }
    await small.cluster.sleep(6000);
    await log.append('small');
  },

  async 'a restart and an election'(mixed, node) {
    mixed.small.crash(node.id);
    await mixed.small.cluster.sleep(3000);
    await mixed.restart(node.id);
  },

  async 'a truncation'({ small: { cluster, admin, ids } }, node) {
    // The transfer times out if the node's vote waits for space.
    while ((await node.status()).role !== 'leader')
      await admin.transfer(node.id).catch(() => cluster.sleep(2000));
    cluster.peers.isolate(node.id, ids);
    const entries = [Buffer.from('never committed')];
    node.service.append({ entries }, new AbortController().signal).catch(() => undefined);
    await cluster.sleep(5000);
    cluster.peers.heal();
  },

  async 'a base and snapshots from a peer'(mixed, node, other) {
    mixed.small.crash(node.id);
    await mixed.write(other.id, 2);
    await reclaim(mixed, other);
    await mixed.restart(node.id);
  },

  async 'a new disk'(mixed, node) {
    mixed.small.crash(node.id);
    node.disk.wipe();
    // The replica of the reserved log is opened again some seconds after each failure.
    await Promise.all([mixed.restart(node.id), mixed.small.cluster.sleep(90_000)]);
  },
};

async function reclaim(mixed: MixedCluster, { id }: SimulatedNode): Promise<void> {
  await churn(mixed.small.on(id), 1.25 * MiB);
  await mixed.snapshot(id);
  await mixed.small.cluster.sleep(5000);
}

/** A node that cannot create its data directory refuses to start. */
const anyWrite = /^(?!makeDirectory \/data$)/;

/** Returns the kinds of write that have failed. Throws if a node or machine has stopped, or a write was lost. */
export async function runEpisodes(role: 'leader' | 'follower', spared: number): Promise<string[]> {
  const mixed = await MixedCluster.start(1 + spared);
  const { small } = mixed;
  const { cluster } = small;
  for (const [name, episode] of Object.entries(episodes)) {
    const leader = await cluster.leader();
    const [follower, other] = cluster.others(leader);
    const node = role === 'leader' ? leader : follower;
    const faults = [...mixed.faultsOf(node.id).values()];
    for (const each of faults) each.failOnce(anyWrite, spared);
    try {
      await small.run(episode(mixed, node, other));
      await cluster.clock.pass(10_000);
      await small.run(mixed.write(node.id, 1));
      for (const each of faults) each.clear();
      await cluster.clock.pass(2000);
      await small.run(mixed.check());
    } catch (cause) {
      throw new Error(`${name}: ${String(cause)}\n${small.logged.slice(-5).join('\n')}`, { cause });
    }
  }
  const stops = small.logged.filter((line) => /stopped|diverged|DISK_FAILED/.test(line));
  if (stops.length > 0) throw new Error(stops.join('\n'));
  return small.ids.flatMap((id) =>
    [...mixed.faultsOf(id)].flatMap(([name, { failed }]) =>
      [...failed].map((kind) => `${name}: ${kind}`),
    ),
  );
}
