/** What the built-in machines receive beyond the public API stays out of the reach of applications. */
import t from 'tap';
import { internal } from '../../client/internal.js';
import type { BuiltInCommand } from '../../machine/machine-options.js';
import { Machine } from '../../machine/machine.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { machineLog } from '../support/machine-log.js';

t.test('only a built-in machine receives the term of a command', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: 1, size: 1 });
  const run = <Value>(work: Promise<Value>) => cluster.clock.run(work);
  const client = cluster.client();

  const fields = { name: 'own', apply: (given: object) => Reflect.ownKeys(given) };
  const own = await run(Machine.open(client, { ...fields, ...{ [internal]: {} } }));
  t.same(await run(own.submit('a')), ['command', 'time', 'offset', 'version', 'store']);

  const terms = { name: 'built-in', apply: ({ term }: BuiltInCommand) => term };
  const builtIn = await run(Machine[internal](client, terms, { builtIn: {} }));
  t.equal(await run(builtIn.submit('a')), (await run(machineLog(client).status())).term);
});
