import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { systemDisk } from '../../../server/disk/system-disk.js';
import { recoverReplicas } from '../../../server/identity/replica-label.js';
import { logsInDirectory } from '../../../server/offline/named-logs.js';
import { temporaryDirectory } from '../../support/temporary.js';

t.test('a data directory with a file called logs has no replicas', async (t) => {
  const data = await temporaryDirectory(t);
  await writeFile(join(data, 'logs'), 'output of the node');
  t.strictSame(await recoverReplicas(systemDisk, data), []);
  t.strictSame(await logsInDirectory(systemDisk, data), []);
});
