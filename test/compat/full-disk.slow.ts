/** The first start on a disk without free space loses nothing, and names enough space to continue. */
import { execFile } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { textOf } from '../streams/simulated-streams.js';
import { sized } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { canMount } from '../system/nemesis/namespace.js';
import { buildRelease, current, isAtLeast, lastVersion, versions } from './releases.js';
import type { Jobs } from './stored-embedded.js';
import { checkEmbedded } from './stored-embedded.js';
import { expectedIn, unpack } from './stored-release.js';

const skip = !(await canMount()) && 'mount namespaces are unavailable';
const program = fileURLToPath(new URL('full-disk-main.js', import.meta.url));

async function startOnFullDisk(directory: string, segmentBytesMax: number): Promise<unknown> {
  const command = ['-rm', process.execPath, program, directory, String(segmentBytesMax)];
  return JSON.parse((await promisify(execFile)('unshare', command)).stdout);
}

const embedded = versions.filter((version) => isAtLeast(version, '0.3.0'));

/** Only a start that migrates waits before it changes anything, so this release can still open its data. */
const lastUnmigrated = '0.12.0';

for (const version of sized(['0.3.0', lastUnmigrated, lastVersion] as const, embedded))
  t.test(`the data of ${version} is whole after a start on a full disk`, { skip }, async (t) => {
    const root = await unpack(t, version);
    const directory = join(root, 'embedded');
    t.match(await startOnFullDisk(directory, 256 * 1024), { value: 'the full disk' });
    await checkEmbedded(t, version, directory, await expectedIn<Jobs | null>(root, 'embedded'));
    if (version !== lastUnmigrated) return;
    const { library } = await buildRelease(t, version);
    const options = { segmentBytesMax: 256 * 1024, handleSignals: false, logger: quiet };
    await using back = await library.open({ ...options, directory: `${directory}-waiting` });
    t.equal(
      await textOf(back.streams.read('orders/good')),
      'first of orders/good, second',
      'until there is space, the earlier release opens the data',
    );
  });

t.test('a new directory waits for the space that it names', { skip }, async (t) => {
  const directory = join(await temporaryDirectory(t), 'data');
  await mkdir(directory);
  t.same(await startOnFullDisk(directory, 64 * 2 ** 20), { neededMiB: 72, value: 'the full disk' });
});

t.test('a directory that cannot be created names the space too', { skip }, async (t) => {
  const volume = await temporaryDirectory(t);
  const script =
    'mount -t tmpfs -o size=64k full "$0"; cat /dev/zero >"$0/filler"; ' +
    '"$1" "$2" serve --id n1 --cluster-name full --data "$0/data" --listen 127.0.0.1:0';
  const command = ['-rm', 'sh', '-c', script, volume, process.execPath, current.program];
  await t.rejects(promisify(execFile)('unshare', command), {
    message: /RESOURCE_EXHAUSTED .* the node needs at least 72 MiB of free space/,
  });
});
