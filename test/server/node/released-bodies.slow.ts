/** An embedded node and its client free large bodies early. No replica may miss their bytes. */
import t from 'tap';
import { seededRandom } from '../../../testing/seeded-random.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { firstSeed } from '../../support/seeds.js';

for (const [size, thread] of [
  [1, true],
  [1, false],
  [3, true],
] as const) {
  t.test(`large appends are intact on ${size} nodes, with thread: ${thread}`, async (t) => {
    const cluster = await EmbeddedCluster.start(t, size, { thread, electionTimeoutMs: 1000 });
    const client = (await cluster.leader()).client();
    const noise = Buffer.from(seededRandom(firstSeed).bytes(70_000));
    const written = new Map<number, string>();
    const write = async (writer: number) => {
      for (const length of [16_380, 100, 32_768, 65_532, 70_000]) {
        const data = Buffer.from(noise.subarray(writer, length));
        const options = writer === 3 ? { key: String(length) } : {};
        written.set((await client.append(data, options)).offset, data.toString('base64'));
      }
    };
    await write(0);
    await t.rejects(client.append(noise, { expect: 0 }), { code: 'CONDITION_FAILED' });
    await Promise.all([1, 2, 3].map(write));
    for (const node of cluster.nodes.keys()) {
      const matches: boolean[] = [];
      for await (const { offset, data } of client.read({ node, verify: true }))
        matches.push(written.get(offset) === data.toString('base64'));
      t.same(matches, Array(20).fill(true));
    }
    await client.close();
  });
}
