/** Quotas: their errors, which Node.js cannot name, and the option that states their size. */
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { constants } from 'node:os';
import { join } from 'node:path';
import { getSystemErrorName } from 'node:util';
import t from 'tap';
import { systemCodeOf } from '../../../common/system-codes.js';
import { systemRandom } from '../../../common/system.js';
import { Volume } from '../../../common/volume.js';
import { isDiskFull, isLocalFailure, StoreFailure } from '../../../machine/failures.js';
import { localFailureOf } from '../../../machine/sqlite/sqlite-database.js';
import { attemptSync, toDiskError } from '../../../server/disk/system-errors.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { temporaryDirectory } from '../../support/temporary.js';

const MiB = 2 ** 20;
const errno = -constants.errno.EDQUOT;
const name = getSystemErrorName(errno);

/** As Node.js 20 and 24 report a write beyond a Btrfs quota. */
const quotaErrors = {
  asynchronous: Object.assign(new Error(`${name}: ${name}, write`), {
    errno,
    code: name,
    syscall: 'write',
  }),
  synchronous: Object.assign(new Error('UNKNOWN: unknown error, write'), {
    errno,
    code: 'UNKNOWN',
    syscall: 'write',
  }),
};

for (const [call, error] of Object.entries(quotaErrors)) {
  t.test(`the error of a quota means a full disk: ${call}`, async (t) => {
    t.match(toDiskError('write /data/x', error), {
      code: 'RESOURCE_EXHAUSTED',
      noSpace: true,
      message: /EDQUOT; .* set volumeBytes \(--volume-bytes\)/,
    });
    t.ok(isLocalFailure(error), 'a replica does not blame the command');
    t.ok(isDiskFull(new StoreFailure(error)));
    t.match(new StoreFailure(error).message, /volumeBytes/);
    await t.rejects(attemptSync('/data/x', Promise.reject(error)), { code: 'DISK_FAILED' });
  });
}

t.test('the number of a quota error depends on the platform', async (t) => {
  t.equal(systemCodeOf({ errno: -69, code: 'Unknown system error -69' }), 'EDQUOT', 'macOS');
  t.equal(systemCodeOf({ errno: -88, code: 'ENOTSOCK' }), 'ENOTSOCK', 'EDQUOT only on AIX');
});

t.test('LevelDB and SQLite report a quota in their own ways', async (t) => {
  for (const text of ['Disk quota exceeded', 'Disc quota exceeded', 'Quota exceeded'])
    t.ok(isDiskFull(new Error(`IO error: /data/000003.log: ${text}`)), text);
  t.notOk(isDiskFull(new Error('IO error: /data/000003.log: Input/output error')));
  t.equal(localFailureOf({ code: 'SQLITE_IOERR_WRITE' })?.isTransient, true);
  t.equal(localFailureOf({ code: 'ERR_SQLITE_ERROR', errcode: 778 })?.isTransient, true);
  t.equal(localFailureOf({ code: 'SQLITE_IOERR_FSYNC' })?.isTransient, false);
});

t.test('volumeBytes leaves what the files of the directory do not take', async (t) => {
  const root = await temporaryDirectory(t);
  await mkdir(join(root, 'real', 'log'), { recursive: true });
  await writeFile(join(root, 'real', 'log', 'file'), systemRandom.bytes(3 * MiB), { flush: true });
  await symlink(join(root, 'real'), join(root, 'data'));
  const spaceWith = (bytes: number) =>
    new Volume(join(root, 'data'), bytes, new VirtualClock()).space();
  const { freeBytes, totalBytes } = await spaceWith(8 * MiB);
  t.same([Math.round(freeBytes / MiB), totalBytes], [5, 8 * MiB]);
  t.equal((await spaceWith(2 * MiB)).freeBytes, 0);
});
