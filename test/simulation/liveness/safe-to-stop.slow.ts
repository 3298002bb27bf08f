/** If `loglog health` succeeds on three or more voters, appends survive the stop of any one. */
import t from 'tap';
import { checkLogs } from '../../../cli/commands/status/cluster-check.js';
import { healthFailure } from '../../../cli/commands/status/health-report.js';
import { noLogs } from '../../../client/checks/catalogue-checks.js';
import { diceOf } from '../../../testing/seeded-random.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { seeds } from '../../support/seeds.js';
import { statusReport } from '../../support/status-report.js';

/** Every fault has been detected after this long. */
const detectionSeconds = 10;

type Fault = (cluster: SimulatedCluster, node: SimulatedNode, other: SimulatedNode) => void;

const faults = {
  none: () => undefined,
  dead: (_cluster, node) => node.crash(),
  'full disk': (_cluster, node) => void (node.disk.roomBytes = node.disk.usedBytes),
  'hung disk': (_cluster, node) => void (node.diskDelayMs = () => 600_000),
  'slow disk': (_cluster, node) => void (node.diskDelayMs = () => 200),
  'very slow disk': ({ random }, node) =>
    void (node.diskDelayMs = () => 500 + 1500 * random.fraction()),
  'cut link': ({ peers }, node, other) => peers.cutSilently(node.id, other.id),
  'one-way link': ({ peers }, node, other) => peers.cutOneWay(node.id, other.id),
  'slow uplink': ({ peers }, { id }) => peers.limitUplink(id, 128_000),
  'slow downlink': ({ peers }, { id }) => peers.limitBandwidth(id, 128_000),
} satisfies Record<string, Fault>;

/** Returns a cluster whose faults have lasted under a light load, and the verdict of `health`. */
async function impaired(
  seed: number,
  size: number,
  impair: (cluster: SimulatedCluster, leader: SimulatedNode) => void,
) {
  const cluster = await SimulatedCluster.start({ seed, size });
  cluster.peers.reorders = false;
  const { clock } = cluster;
  const client = cluster.client();
  await clock.run(client.append('first'));
  await clock.pass(200);
  impair(cluster, await cluster.leader());
  for (let second = 0; second < detectionSeconds; second += 1) {
    // Two faults can cost the quorum.
    client.append(Buffer.alloc(1000)).catch(() => undefined);
    await clock.pass(1000);
  }
  const status = await clock.run(client.status({ timeoutMs: 3000 }));
  const failure = healthFailure(status, await clock.run(checkLogs(client, status, 3000)));
  return { cluster, client, failure };
}

for (const seed of seeds(1, 6))
  for (const [name, fault] of Object.entries<Fault>(faults))
    t.test(`${name}, seed ${seed}`, async (t) => {
      const size = seed % 4 === 0 ? 5 : 3;
      for (let stopped = 1; stopped <= size; stopped += 1) {
        const { cluster, client, failure } = await impaired(seed, size, (each) => {
          const { pick } = diceOf(each.random);
          const further = seed % 2 === 0 ? [pick(Object.values<Fault>(faults))] : [];
          for (const inject of [fault, ...further]) {
            const node = pick(each.nodes);
            inject(each, node, pick(each.nodes.filter((other) => other !== node)));
          }
        });
        if (failure !== undefined) return void t.match(failure, /n\d|no leader/, 'health says why');
        cluster.node(`n${stopped}`).kill();
        await t.resolves(cluster.clock.run(client.append('last')), `without n${stopped}`);
      }
    });

const verdicts = [
  ['none', /^$/, '1 of 3 hosts'],
  ['full disk', /^not safe to stop a node: n\d is read-only/, '0 of 3 hosts'],
  ['cut link', /^not safe to stop a node: n\d and n\d are not connected/, '0 of 3 hosts'],
] as const;

for (const [name, verdict, tolerance] of verdicts)
  t.test(`health and status agree about ready followers: ${name}`, async (t) => {
    const { cluster, client, failure } = await impaired(1, 3, (each, leader) => {
      const inject: Fault = faults[name];
      inject(each, ...each.others(leader));
    });
    t.match(failure ?? '', verdict);
    const report = await cluster.clock.run(statusReport(client, 1000));
    t.match(report, { isClean: failure === undefined, text: tolerance });
  });

t.test('a follower whose disk stalls repeatedly counts again after it has recovered', async (t) => {
  const { cluster, client } = await impaired(1, 3, faults.none);
  const { clock } = cluster;
  const [follower] = cluster.others(await cluster.leader());
  const verdict = async (): Promise<string | undefined> =>
    healthFailure(await clock.run(client.status()), noLogs);
  const stall = async (): Promise<void> => {
    const endMs = clock.monotonicMs() + 1500;
    follower.diskDelayMs = () => Math.max(0, endMs - clock.monotonicMs());
    await clock.run(client.append('x'));
    await clock.pass(3000);
  };
  await stall();
  t.equal(await verdict(), undefined, 'one stall is tolerated');
  await stall();
  t.match(await verdict(), `not safe to stop a node: ${follower.id} may be too slow`);
  await clock.pass(15_000);
  t.equal(await verdict(), undefined);
});
