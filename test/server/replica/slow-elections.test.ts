/** A disk that syncs within the election timeout is fast enough to elect a leader. */
import t from 'tap';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const electionTimeoutMs = 1000;

/** Most elections split the vote if saving it takes nearly an election timeout. */
const patient = { timeoutMs: 300 * electionTimeoutMs };

async function appendAfterStall(seed: number, size: number, delayMs: number): Promise<string[]> {
  const cluster = await SimulatedCluster.start({ seed, size, node: { electionTimeoutMs } });
  const { clock, nodes } = cluster;
  const client = cluster.client();
  await clock.run(client.append('before'));
  const leader = await cluster.leader();

  for (const node of nodes) node.diskDelayMs = () => 2 * electionTimeoutMs;
  const during = client.append('during', patient);
  while ((await leader.status()).role === 'leader') await clock.pass(10);
  for (const node of nodes) node.diskDelayMs = () => delayMs;
  await clock.run(Promise.all([during, client.append('after', patient)]));

  const texts: string[] = [];
  const read = async () => {
    for await (const { data } of client.read()) texts.push(data.toString());
  };
  await clock.run(read());
  for (const node of nodes) node.diskDelayMs = null;
  await clock.run(client.close());
  await cluster.close();
  return texts;
}

for (const size of [1, 3, 5]) {
  t.test(`a cluster of ${size} with slow disks elects a leader after a stall`, async (t) => {
    for (const delayMs of [400, 600, 900]) {
      for (const seed of [1, 2, 3]) {
        const texts = await appendAfterStall(seed, size, delayMs);
        t.same(texts, ['before', 'during', 'after'], `${delayMs} ms, seed ${seed}`);
      }
    }
  });
}
