import t from 'tap';
import {
  removeReplica,
  replicaDirectory,
  saveLabel,
} from '../../../server/identity/replica-label.js';
import { storedReplicas } from '../../../server/offline/named-logs.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';

t.test('a listing omits a replica that its node removes meanwhile', async (t) => {
  const disk = new MemoryDisk();
  const keys = { kept: 'a'.repeat(16), removed: 'b'.repeat(16) };
  for (const [name, key] of Object.entries(keys)) {
    const { directory } = replicaDirectory('/data', key);
    await disk.makeDirectory(directory);
    await saveLabel(disk, directory, { name });
  }
  const open = disk.open.bind(disk);
  disk.open = async (path, ...rest) => {
    if (path.includes(keys.removed)) await removeReplica(disk, '/data', keys.removed);
    return open(path, ...rest);
  };
  t.same(
    (await storedReplicas(disk, '/data')).map(({ name }) => name),
    ['kept'],
  );
});
