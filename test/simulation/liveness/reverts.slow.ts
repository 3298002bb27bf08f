/** A reverted member and one that was down are a quorum without an acknowledged entry, which only the witness has. */
import t from 'tap';
import { recover, startAlone } from '../../../testing/disaster-recovery.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { collect } from '../../client/helpers.js';
import { seeds } from '../../support/seeds.js';
import { statusReport } from '../../support/status-report.js';

const both = ['first', 'on two nodes'];

/** Resolves when all three nodes have exchanged handshakes, and before any campaigns. */
async function revert(role: 'leader' | 'follower', seed: number) {
  const cluster = await SimulatedCluster.start({ seed });
  const { clock } = cluster;
  const client = cluster.client();
  await clock.run(client.append('first'));
  await cluster.settled();
  const leader = await cluster.leader();
  const [down, follower] = cluster.others(leader);
  const [reverted, witness] = role === 'leader' ? [leader, follower] : [follower, leader];
  const copy = reverted.disk.snapshot();
  down.crash();
  await clock.run(client.append('on two nodes'));
  await cluster.settled([leader, follower]);
  reverted.crash();
  if (role === 'follower') {
    // The leader forgets what the follower has acknowledged.
    await clock.run(witness.stop());
    await clock.run(witness.start());
  }
  reverted.disk.restore(copy);
  await clock.run(Promise.all([down.start(), reverted.start()]));
  await clock.pass(100);
  const read = async (): Promise<string[]> => {
    await cluster.leader();
    const entries = await clock.run(collect(cluster.client('reader').read()));
    return entries.map(({ data }) => String(data));
  };
  return { cluster, clock, reverted, witness, down, read };
}

for (const role of ['leader', 'follower'] as const)
  for (const seed of seeds(8, 30))
    t.test(`the revert of a ${role} loses nothing, seed ${seed}`, async (t) => {
      const { clock, witness, read } = await revert(role, seed);
      await clock.pass(5000);
      t.equal(witness.failure, null);
      t.same(await read(), both);
    });

t.test('the election waits for a witness that has stopped, and status says so', async (t) => {
  const { cluster, clock, reverted, witness, read } = await revert('leader', 1);
  witness.crash();
  await clock.pass(10_000);
  const { text } = await clock.run(statusReport(cluster.client('operator'), 1000));
  t.match(text, 'no leader');
  t.match(text, `${reverted.id} cannot be elected: ${witness.id} has committed`);
  await clock.run(witness.start());
  t.same(await read(), both);
});

t.test('a witness that returns with an empty disk no longer blocks the election', async (t) => {
  const { clock, witness, read } = await revert('leader', 1);
  witness.crash();
  witness.disk.wipe();
  await clock.run(witness.start());
  t.same(await read(), ['first']);
});

t.test('a recovery gives up the entry of a lost witness', async (t) => {
  const { cluster, down, read } = await revert('leader', 1);
  await cluster.close();
  await recover(cluster, down);
  await startAlone(cluster, down);
  t.same(await read(), ['first']);
});
