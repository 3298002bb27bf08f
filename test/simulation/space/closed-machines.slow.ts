/** A machine that is not running still needs disk space for its next snapshot. */
import t from 'tap';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import { openOwn, valueOf } from './own-machine.js';
import { churn, MiB, SmallCluster } from './small-cluster.js';

const events: Readonly<Record<string, (small: SmallCluster) => Promise<unknown>>> = {
  nothing: async () => {},
  async 'an election'({ cluster, admin }) {
    await cluster.sleep(1500);
    await admin.transfer();
  },
  async 'a power cut on all nodes'(small) {
    await small.cluster.sleep(3000);
    for (const id of small.ids) small.crash(id);
    await Promise.all(small.ids.map((id) => small.restart(id)));
  },
};

for (const [name, event] of Object.entries(events)) {
  t.test(`space is kept for the snapshot of a closed machine, after ${name}`, async (t) => {
    const small = await SmallCluster.start({ size: 3, volumeBytes: 8 * MiB });
    let disk: MemoryStateDisk | undefined;
    const store = () => KeyValueStore.open((disk = new MemoryStateDisk(small.cluster.clock, disk)));
    const test = async (): Promise<void> => {
      const machine = await openOwn(small, { store });
      for (let i = 0; i < 24; i += 1) await machine.submit(valueOf(`k${i}`));
      await machine.close();
      await event(small);
      await t.rejects(churn(small.on(), 8 * MiB), {
        message: /not enough disk space.*machine\/own/,
      });
      await openOwn(small, { store });
      await small.cluster.sleep(10_000);
      await t.resolves(churn(small.on(), 8 * MiB, 'more/'), 'also with an idle machine in the log');
    };
    await small.run(test());
  });
}
