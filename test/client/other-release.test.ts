/** Objects that pass between two copies of the package whose releases do not work together. */
import t from 'tap';
import type { Client } from '../../client/client.js';
import { Machine } from '../../machine/machine.js';
import { packageVersion } from '../../proto/generated.js';
import { Streams } from '../../streams/streams.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';

const releaseKey = Symbol.for('@loglog/loglog release');
const unversionedKey = Symbol.for('@loglog/loglog internal');

function refusalOf(release: string): { code: string; message: string } {
  const message = `a copy of LogLog ${packageVersion} and one of ${release}, which cannot work together`;
  return { code: 'PROTOCOL_VERSION', message };
}

t.test('a client of another release is refused, and so is this one by that release', async (t) => {
  const cluster = await SimulatedCluster.start();
  t.teardown(() => cluster.close());
  const client = cluster.client();
  for (const [marks, release] of [
    [{ [releaseKey]: '99.0.0' }, '99.0.0'],
    [{ [unversionedKey]: {} }, 'an earlier release'],
  ] as const) {
    const other = { environment: client.environment, ...marks } as unknown as Client;
    await t.rejects(Machine.open(other, { name: 'counter', apply() {} }), refusalOf(release));
    await t.rejects(Streams.open(other), refusalOf(release));
  }
  t.equal(Reflect.get(client, releaseKey), packageVersion);
  t.throws(() => Reflect.get(client, unversionedKey), refusalOf('an earlier release'));
  await cluster.clock.run(client.close());
});
