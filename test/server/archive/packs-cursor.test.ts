/** The cursor that keeps the packs of tiered streams in the log. */
import t from 'tap';
import { internal } from '../../../client/internal.js';
import { Streams } from '../../../index.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

t.test('a client can neither remove nor advance it while the log has streams', async (t) => {
  const cluster = await SimulatedCluster.start();
  const client = cluster.client();
  const scenario = async (): Promise<void> => {
    const cursor = client.cursor('archive/streams');
    await cursor.save(1);
    await cursor.remove();
    t.equal(await cursor.position(), undefined, 'without streams, it protects nothing');

    const streams = await Streams.open(client);
    await streams.create('s');
    await streams.close();
    await cursor.save(1);
    const { end } = await client.end();
    const refusal = { code: 'CONDITION_FAILED', message: /protects the data of tiered streams/ };
    await t.rejects(cursor.remove(), refusal);
    await t.rejects(cursor.save(end), refusal);
    await cursor[internal](end, { ifAbsent: true });
    t.equal(await cursor.position(), 1);
    await t.resolves(cursor.save(0), 'an earlier position keeps more');
  };
  await cluster.clock.run(scenario());
});
