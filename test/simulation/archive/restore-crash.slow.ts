/** A power cut at every disk operation of a restore. */
import assert from 'node:assert/strict';
import t from 'tap';
import { HardState } from '../../../server/identity/hard-state.js';
import { loadIdentity } from '../../../server/identity/identity.js';
import { storedReplicas } from '../../../server/offline/named-logs.js';
import { restoreAll } from '../../../server/offline/restore-logs.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { atEveryCrash } from '../../server/disk/crash-points.js';
import { sized } from '../../support/sizes.js';
import { ArchivedLogs, request } from '../../server/archive/archived-logs.js';
import { BuiltArchive } from '../../server/archive/built-archive.js';
import { directory, restore } from '../../server/archive/restore-built.js';

/** The number of disks that are checked after each power cut. */
const survivors = sized(2, 8);

t.test('after a power cut, the restore is complete or can be repeated', async (t) => {
  const archive = await BuiltArchive.create();
  const options = { until: { offset: archive.offsetOf(5) } };
  const crashes = await atEveryCrash(
    async () => new MemoryDisk(),
    async (disk) => void (await restore(archive, options, disk)),
    async (disk) => {
      const identity = await loadIdentity(disk, directory).catch((error: Error) => {
        assert.match(error.message, /did not finish; run 'loglog restore' again/);
      });
      if (identity === undefined) await restore(archive, options, disk);
      else assert.equal((await HardState.peek(disk, directory)).admitted, identity.incarnation);
      const { ok, batches } = await verifyDirectory(disk, directory);
      assert.deepEqual({ ok, batches }, { ok: true, batches: 5 });
    },
    survivors,
  );
  t.ok(crashes > 50, `${crashes} crash points`);
});

t.test('after a power cut, a restore of all logs is complete or can be repeated', async (t) => {
  const logs = await ArchivedLogs.start();
  const { cluster } = logs.site;
  logs.site.crash('n1');
  const { data } = request;
  let crashes = 0;
  for (let isCut = true; isCut; crashes += sized(5, 1)) {
    const cut = new MemoryDisk();
    cut.cutPowerAt(crashes + 1);
    const restoring = restoreAll(offlineEnvironment(cluster, cut), request);
    await cluster.clock.run(Promise.race([restoring, cut.powerCut]));
    isCut = cut.operations > crashes;
    const disk = cut.crash(crashes);
    const identity = await loadIdentity(disk, data).catch(() => undefined);
    if (identity === undefined) assert.deepEqual(await logs.restore(disk), []);
    assert.equal((await storedReplicas(disk, data)).length, 2);
    assert.deepEqual(await logs.verify(data, disk), { default: 'ok', a: 'ok', b: 'ok' });
  }
  t.ok(crashes > 100, `${crashes} crash points`);
});
