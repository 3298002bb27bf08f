/** A leader with slow links is replaced, unless the other nodes would do no better. */
import t from 'tap';
import type { Client } from '../../../client/client.js';
import { isPassed, readinessOf } from '../../../common/node-checks.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { seeds } from '../../support/seeds.js';
import { statusReport } from '../../support/status-report.js';

const replacementMsMax = 15_000;
const mbit = 1_000_000;

interface Load {
  readonly count: number;
  readonly bytes: number;
  /** Without it, each append waits for the one before. */
  readonly periodMs?: number;
}

const loads = {
  large: { count: 10, bytes: 256 * 1024, periodMs: 1000 },
  small: { count: 200, bytes: 8000, periodMs: 50 },
  sequential: { count: 8, bytes: 160 * 1024 },
  single: { count: 1, bytes: 2 ** 21 },
} satisfies Record<string, Load>;

async function start(seed: number, size = 3) {
  const cluster = new SimulatedCluster({ seed, size, node: { segmentBytesMax: 2 ** 22 } });
  cluster.peers.reorders = false;
  await cluster.begin();
  const client = cluster.client();
  await cluster.clock.run(client.append('first'));
  await cluster.clock.pass(500);
  const leader = await cluster.leader();
  const { term } = await leader.status();
  const elections = async (): Promise<number> =>
    (await (await cluster.leader()).status()).term - term;
  return { cluster, client, leader, elections };
}

/** With a key, the body of an append travels over the peer links. */
async function write(cluster: SimulatedCluster, client: Client, load: Load): Promise<void> {
  const appends: Promise<unknown>[] = [];
  for (let index = 0; index < load.count; index += 1) {
    const key = String(cluster.clock.monotonicMs());
    appends.push(client.append(Buffer.alloc(load.bytes), { key, timeoutMs: 600_000 }));
    await (load.periodMs === undefined ? appends.at(-1) : cluster.sleep(load.periodMs));
  }
  await Promise.all(appends);
}

/** The nodes that are unready at any time until a leader should have been replaced. */
async function unreadyAmong(
  cluster: SimulatedCluster,
  nodes: readonly SimulatedNode[],
): Promise<string[]> {
  const ids = new Set<string>();
  for (let ms = 0; ms < replacementMsMax; ms += 100) {
    await cluster.clock.pass(100);
    for (const node of nodes) if (!isPassed(readinessOf(await node.status()))) ids.add(node.id);
  }
  return [...ids];
}

type Impair = (cluster: SimulatedCluster, id: string) => void;

const slowUplink: Impair = ({ peers }, id) => peers.limitUplink(id, mbit);

/** The delay grows gradually, as a queue does, so that no election timeout expires. */
function growingDelay(direction: 'inbound' | 'outbound'): Impair {
  return ({ peers, nodes, clock }, id) => {
    const startMs = clock.monotonicMs();
    const delay = (): number => Math.min(3000, (clock.monotonicMs() - startMs) / 2);
    for (const other of nodes.filter((node) => node.id !== id)) {
      const [from, to] = direction === 'inbound' ? [other.id, id] : [id, other.id];
      peers.limitUplink(from, 1000 * mbit);
      peers.setDelay(from, to, delay);
    }
  };
}

const cases: readonly (readonly [string, Impair, keyof typeof loads, size?: number])[] = [
  ['a slow uplink', slowUplink, 'large'],
  ['a slow uplink', slowUplink, 'small'],
  ['a slow uplink', slowUplink, 'sequential'],
  ['a slow uplink', slowUplink, 'single'],
  ['a slow uplink and four followers', slowUplink, 'large', 5],
  ['a slow downlink', ({ peers }, id) => peers.limitBandwidth(id, 12_000), 'small'],
  ['an inbound delay', growingDelay('inbound'), 'large'],
  ['an outbound delay', growingDelay('outbound'), 'large'],
];

for (const seed of seeds(1, 3)) {
  for (const [name, impair, load, size] of cases)
    t.test(`a leader with ${name} is replaced under ${load} appends, seed ${seed}`, async (t) => {
      const { cluster, client, leader } = await start(seed, size);
      const followers = cluster.nodes.filter((node) => node !== leader);
      impair(cluster, leader.id);
      await cluster.clock.pass(200);
      const written = write(cluster, client, loads[load]);
      t.same(await unreadyAmong(cluster, followers), []);
      const { text } = await cluster.clock.run(statusReport(client, 1000));
      t.match(text, new RegExp(`^(?!${leader.id})n\\d leads`, 'm'));
      t.same(text.match(/n\d(?= gave up leadership)/g), [leader.id]);
      await t.resolves(cluster.clock.run(written));
    });

  for (const limit of ['limitUplink', 'limitBandwidth'] as const)
    t.test(`equally slow links cause no election (${limit}), seed ${seed}`, async (t) => {
      const { cluster, client, elections } = await start(seed);
      for (const { id } of cluster.nodes) cluster.peers[limit](id, 8 * mbit);
      await cluster.clock.pass(200);
      const written = write(cluster, client, { count: 12, bytes: 900_000, periodMs: 100 });
      t.same(await unreadyAmong(cluster, cluster.nodes), []);
      await cluster.clock.run(written);
      t.equal(await elections(), 0);
    });
}

const obstacles: Record<string, (cluster: SimulatedCluster, node: SimulatedNode) => void> = {
  'is down': (_cluster, node) => node.crash(),
  'has a slow uplink too': (cluster, { id }) => slowUplink(cluster, id),
  'has a hung disk': (_cluster, node) => void (node.diskDelayMs = () => 600_000),
};

for (const [name, impair] of Object.entries(obstacles))
  t.test(`a slow leader stays if a follower ${name}`, async (t) => {
    const { cluster, client, leader, elections } = await start(1);
    impair(cluster, cluster.others(leader)[0]);
    slowUplink(cluster, leader.id);
    await cluster.clock.run(client.append('second'));
    await cluster.clock.run(write(cluster, client, loads.large));
    t.equal(await elections(), 0);
  });

t.test('balancing does not return a named log to a slow node', async (t) => {
  const { cluster, client } = await start(1);
  const { clock } = cluster;
  const leaders = async () => (await clock.run(client.logs.list())).logs.map((log) => log.leader);
  for (const name of ['a', 'b', 'c']) await clock.run(client.logs.create(name));
  await clock.pass(6000);
  const [slow = ''] = await leaders();
  slowUplink(cluster, slow);
  await clock.pass(200);
  await clock.run(write(cluster, client.log('a'), loads.large));
  await clock.pass(10_000);
  t.notOk((await leaders()).includes(slow));
});
