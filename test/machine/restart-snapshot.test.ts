import t from 'tap';
import { Machine } from '../../index.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { MemoryStateDisk } from '../../testing/memory-state-disk.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';

t.test('a restart does not write another snapshot', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: 1, size: 1 });
  const { clock } = cluster;
  const client = cluster.client('application');
  let disk: MemoryStateDisk | undefined;
  /** Resolves with the offset of the last snapshot. */
  const session = async (commands: number): Promise<number | undefined> => {
    const reopened = (disk = new MemoryStateDisk(clock, disk));
    const machine = await Machine.open(client, {
      name: 'm',
      snapshotBytes: 10_000,
      store: () => KeyValueStore.open(reopened),
      apply: ({ command, offset, store }) => store.set(String(offset), command),
    });
    for (let i = 0; i < commands; i += 1) await machine.submit(Buffer.alloc(20_000));
    await new Promise<void>((resolve) => clock.after(5000, resolve));
    await machine.close();
    return client.cursor('machine/m').position();
  };
  const first = (await clock.run(session(1))) ?? 0;
  t.ok(first > 20_000);
  t.equal(await clock.run(session(0)), first);
  t.ok(((await clock.run(session(5))) ?? 0) > first, 'growth still causes one');
});
