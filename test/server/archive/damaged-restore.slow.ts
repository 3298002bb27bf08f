/** A restore leaves old segments in the archive, so it meets damage there only when it rebuilds the stores. */
import { chmodSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { internal } from '../../../client/internal.js';
import type { LogLog } from '../../../index.js';
import { open } from '../../../index.js';
import { Deployment } from '../../manual/runbooks/deployment.js';
import { flipBit } from '../../support/s3-proxy.js';
import { atQuickSize, threadAtFullSize } from '../../support/sizes.js';
import { appendEntries, untilArchived, untilEvicted } from './archive-processes.js';

const value = 'a value in an old segment';
const options = { handleSignals: false, ...threadAtFullSize };

const features = {
  streams: {
    status: 1,
    skip: false,
    write: async ({ streams }: LogLog) => {
      await streams.create('chat', { contentType: 'application/json' });
      await streams.append('chat', { value });
    },
    read: async ({ streams }: LogLog) => {
      for await (const { messages } of streams.read('chat')) return messages?.[0];
      return undefined;
    },
  },
  keys: {
    status: 3,
    // Each restore waits 30 s for the store.
    skip: atQuickSize,
    write: ({ keys }: LogLog) => keys.set('flag', { value }),
    read: async ({ keys }: LogLog) => (await keys.get('flag'))?.value,
  },
};

/** Returns a time that follows the newest base and precedes the first snapshot, so that a store must replay evicted segments. */
async function archiveLog(
  directory: string,
  archive: string,
  write: (loglog: LogLog) => Promise<unknown>,
): Promise<Date> {
  const archiving = {
    ...options,
    directory,
    archive,
    archiveIntervalMs: 1000,
    segmentBytesMax: 65_536,
  };
  await using first = await open(archiving);
  await first.client.logs.create('orders');
  await untilArchived(first.client.log('orders'));
  await write(first);
  // Less than causes a snapshot, and more than the second run retains.
  await appendEntries(await first.client[internal].machineClient(), 25);
  const time = new Date();
  await first.close();
  await using second = await open({ ...archiving, retainBytes: 262_144 });
  await untilEvicted(second.client.log('_machines'));
  await untilArchived(second.client.log('_machines'));
  await untilArchived(second.client);
  return time;
}

function segmentsWithValue(archive: string): (readonly [path: string, bytes: Buffer])[] {
  return readdirSync(archive, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.segment'))
    .map((name) => [join(archive, name), readFileSync(join(archive, name))] as const)
    .filter(([, bytes]) => bytes.includes(value));
}

/** Flips a bit of `value` in each segment that has it. Returns a function that repairs them. */
function damage(archive: string): () => void {
  const originals = segmentsWithValue(archive);
  for (const [path, original] of originals) {
    const bytes = Buffer.from(original);
    flipBit(bytes, bytes.indexOf(value));
    writeFileSync(path, bytes);
  }
  return () => originals.forEach(([path, bytes]) => writeFileSync(path, bytes));
}

for (const [name, { status, skip, write, read }] of Object.entries(features)) {
  t.test(`a record of ${name} is damaged in an old segment`, { skip }, async (t) => {
    const site = await Deployment.plan(t, 1);
    const url = pathToFileURL(site.path('archive')).href;
    const time = await archiveLog(site.path('lost'), url, write);
    const repair = damage(site.path('archive'));
    const restore = `loglog restore ${url} --until ${time.toISOString()}`;
    const whole = `${restore} --data whole`;
    t.match(await site.attempt(whole), { status, stderr: /loglog verify.*--accept-partial/ });
    t.match(
      await site.attempt(`${restore} --data node --id n1 --cluster-name drill --accept-partial`),
      {
        status: 0,
        stderr: /the log is restored, but .*loglog verify.*logs adopt --all/s,
      },
      'a partial restore does not depend on the stores',
    );
    repair();
    await site.run(whole);
    for (const directory of ['whole', 'node']) {
      await using restored = await open({ ...options, directory: site.path(directory) });
      t.same(await read(restored), { value });
    }
  });
}

t.test('a restore ends although an old segment cannot be read', async (t) => {
  const { write, read } = features.streams;
  const site = await Deployment.plan(t, 1);
  const url = pathToFileURL(site.path('archive')).href;
  const time = await archiveLog(site.path('lost'), url, write);
  const segments = segmentsWithValue(site.path('archive'));
  for (const [path] of segments) chmodSync(path, 0);
  // Root ignores the permissions unless it gives up these capabilities.
  const prefix =
    process.getuid?.() === 0
      ? 'setpriv --bounding-set=-dac_override,-dac_read_search --inh-caps=-all'
      : '';
  const restore = `${prefix} "$NODE" "$MAIN" restore ${url} --until ${time.toISOString()}`;
  const [whole, node] = await Promise.all([
    site.attempt(`${restore} --data whole`),
    site.attempt(`${restore} --data node --id n1 --cluster-name drill --accept-partial`),
  ]);
  t.match(whole, { status: 3, stderr: /from the archive.*EACCES/ });
  t.match(node, { status: 0, stderr: /the log is restored, but .*EACCES/ });
  for (const [path] of segments) chmodSync(path, 0o600);
  await site.run(`${restore} --data whole`);
  for (const directory of ['whole', 'node']) {
    await using restored = await open({ ...options, directory: site.path(directory) });
    t.same(await read(restored), { value });
  }
});
