/** A power cut at every disk operation of a restore. */
import assert from 'node:assert/strict';
import t from 'tap';
import { HardState } from '../../server/identity/hard-state.js';
import { loadIdentity } from '../../server/identity/identity.js';
import { verifyDirectory } from '../../server/offline/verify-directory.js';
import { MemoryDisk } from '../../testing/memory-disk.js';
import { atEveryCrash } from '../disk/crash-points.js';
import { BuiltArchive } from './built-archive.js';
import { directory, restore } from './restore-built.js';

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
  );
  t.ok(crashes > 50, `${crashes} crash points`);
});
