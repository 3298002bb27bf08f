/**
 * Keys are linearizable on every member of a partitioned cluster. The network is simulated, so that one link can be much
 * slower than the others, and a node can lag by several calls.
 */
import { join } from 'node:path';
import t from 'tap';
import { LogLogError } from '../../../proto/errors.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { Deployment } from '../../simulation/liveness/deployment.js';
import { seeds } from '../../support/seeds.js';
import { temporaryDirectory } from '../../support/temporary.js';
import type { KeyCall } from './key-calls.js';
import { performCall } from './key-calls.js';
import { OperationRecorder } from './operation-recorder.js';
import { checkHistory } from './porcupine.js';
import { sharedChecker } from './shared-checker.js';

const directory = await temporaryDirectory(t);
const checker = await sharedChecker(t);
const program = 'program' in checker ? checker.program : '';
const skip = 'missing' in checker && checker.missing;

/** Longer than an election. */
const faultMs = 3000;
const slowMs = 80;

/** Resolves with the number of reads that followers completed. */
async function run(seed: number, size: number, recorder: OperationRecorder): Promise<number> {
  const deployment = await Deployment.start({ seed, size });
  const { cluster } = deployment;
  const { clock, peers, nodes } = cluster;
  const dice = diceOf(seededRandom(seed));
  const progress = { isOver: false, followerReads: 0 };

  async function keepCalling(node: SimulatedNode, kind: 'get' | 'set'): Promise<void> {
    const { keys } = await deployment.caller(`${node.id}-${kind}`, node);
    while (!progress.isOver) {
      const call: KeyCall = {
        kind,
        key: 'a',
        ...(kind === 'set' && { value: recorder.newValue() }),
      };
      try {
        await recorder.recordKey(recorder.newClient(), call, () => performCall(keys, call));
        if (kind === 'get' && (await node.status()).role === 'follower')
          progress.followerReads += 1;
      } catch (error) {
        if (!(error instanceof LogLogError) || error.code !== 'UNAVAILABLE') throw error;
      }
      await cluster.sleep(dice.below(kind === 'get' ? slowMs : 10 * slowMs));
    }
  }

  function separate(...minority: SimulatedNode[]): void {
    for (const one of minority)
      for (const other of nodes) if (!minority.includes(other)) peers.cutSilently(one.id, other.id);
  }

  const faults: ((leader: SimulatedNode, follower: SimulatedNode) => void)[] = [
    // One follower syncs early and acknowledges late. The others sync late, and their reads are fast.
    (leader, follower) => {
      peers.setDelay(follower.id, leader.id, () => slowMs);
      for (const other of nodes)
        if (other !== leader && other !== follower) other.diskDelayMs = () => slowMs;
    },
    (_leader, follower) => separate(follower),
    (leader) => separate(leader),
    (leader, follower) => separate(leader, follower),
    (leader, follower) => peers.cutOneWay(follower.id, leader.id),
  ];
  const callers = nodes.flatMap((node) => [keepCalling(node, 'get'), keepCalling(node, 'set')]);
  for (const inject of faults) {
    await clock.pass(faultMs / 2);
    const leader = await cluster.leader();
    inject(leader, dice.pick(cluster.others(leader)));
    await clock.pass(faultMs);
    peers.heal();
    for (const node of nodes) node.diskDelayMs = null;
  }
  progress.isOver = true;
  await clock.run(Promise.all(callers));
  return progress.followerReads;
}

for (const seed of seeds(1, 10)) {
  for (const size of [3, 5]) {
    t.test(`${size} members with seed ${seed}`, { skip }, async (t) => {
      const recorder = new OperationRecorder();
      const followerReads = await run(seed, size, recorder);
      t.ok(followerReads > 100, `${followerReads} reads on followers`);
      const file = join(directory, `${size}-${seed}.jsonl`);
      await recorder.save(file);
      t.equal(await checkHistory(program, file), 'ok');
    });
  }
}
