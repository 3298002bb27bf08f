/**
 * Stores and backups of 0.1.0, which have no checksums, chain values or lineage. Commit 8210172e wrote the fixtures. Each has
 * the directory of a stopped node with 64 KiB segments in `data`.
 *
 * - `0.1.0-store`: `stores` belongs to `openApplication`. It created the stream `chat` with the message "a", submitted commands
 *   until its machine had a snapshot beyond 192 KiB, and appended "b". The streams have no snapshot.
 * - `0.1.0-last-copy`: the same, after a trim up to the machine's snapshot. Only the store still has the message "a".
 * - `0.1.0-backup`: a log that was trimmed up to the entry "kept", which has the idempotency key `once`, and is followed by the
 *   entry "0.1.0". `backup` has all of it.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { connect, Node } from '../../index.js';
import { Shell } from '../cli/shell.js';
import { all } from '../streams/simulated-streams.js';
import { temporaryDirectory } from '../support/temporary.js';
import { messagesOf, openApplication } from './application.js';
import { current, loglog } from './releases.js';
import { patient } from './shop.js';
import { expectedIn, serveData, unpack } from './stored-release.js';

interface Stored {
  /** The state of the machine, as JSON. */
  readonly state: string;
  /** The offset in `chat` between its two messages. */
  readonly offset: string;
}

t.test('stores of 0.1.0 keep data that has been trimmed from the log', async (t) => {
  const root = await unpack(t, '0.1.0-last-copy');
  const { state } = await expectedIn<Stored>(root);
  const { addresses } = await serveData(t, root, []);
  for (const opening of ['first opening', 'second opening']) {
    await using app = await openApplication(current, addresses, join(root, 'stores'));
    t.equal(JSON.stringify(await app.state()), state, opening);
    t.strictSame(await messagesOf(app, 'chat'), ['a', 'b'], opening);
  }
});

t.test('a backup of 0.1.0 is verified, continued and restored', async (t) => {
  const root = await unpack(t, '0.1.0-backup');
  const backup = join(root, 'backup');
  const checkBackup = async (expected: string[]): Promise<void> => {
    t.match(JSON.parse(await loglog(current, 'verify', backup, '--json')), { ok: true });
    const directory = join(await temporaryDirectory(t), 'restored');
    await loglog(current, 'restore', backup, '--data', directory, '--id=n1', '--cluster-name=copy');
    await using node = await Node.start({
      id: 'n1',
      clusterName: 'copy',
      directory,
      logger: quiet,
    });
    await using client = node.client();
    const entries = await all(client.read({ verify: true }));
    t.same(entries.map(({ data }) => data.toString()).slice(-expected.length), expected);
    t.match(await client.append('kept', { key: 'once' }), { existing: true });
  };
  await checkBackup(['kept', '0.1.0']);

  const { addresses } = await serveData(t, root, []);
  await using source = await connect(addresses, patient);
  await source.append('current');
  await loglog(current, 'backup', backup, '--cluster', addresses.join());
  await checkBackup(['kept', '0.1.0', 'current']);
});

for (const fixture of ['0.1.0-store', '0.1.0-last-copy']) {
  t.test(`tiering packs the store of ${fixture} in place`, async (t) => {
    const root = await unpack(t, fixture);
    const { offset } = await expectedIn<Stored>(root);
    const archive = pathToFileURL(join(root, 'archive')).href;
    const cluster = await serveData(t, root, ['--archive', archive]);
    const shell = new Shell(cluster.addresses);
    const open = () => openApplication(current, cluster.addresses, join(root, 'stores'));
    await shell.output(['upgrade', '--yes']);
    {
      await using app = await open();
      await shell.output(['streams', 'enable-tiering']);
      for await (const { data } of app.client.log('_machines').read({ follow: true }))
        if (data.includes('"replaces":')) break;
      await app.request('POST', 'chat', ['c']);
      t.strictSame(await messagesOf(app, 'chat', offset), ['b', 'c'], 'from a saved offset');
    }
    {
      await using app = await open();
      t.strictSame(await messagesOf(app, 'chat'), ['a', 'b', 'c'], 'after reopening');
    }
    // The node writes to the archive until it stops.
    await cluster.stop();
  });
}
