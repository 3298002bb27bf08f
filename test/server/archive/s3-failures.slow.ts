/** What operators and readers see when S3 fails, with real processes. */
import t from 'tap';
import { connect } from '../../../index.js';
import { openStore } from '../../../server/archive/stores/open-store.js';
import { flipBit, S3Proxy } from '../../support/s3-proxy.js';
import {
  archiveUrl,
  secretKey,
  startSeaweed,
  useEndpoint,
  withoutSeaweed,
} from '../../support/seaweed.js';
import { atQuickSize } from '../../support/sizes.js';
import { Deployment } from '../../manual/runbooks/deployment.js';
import {
  appendEntries,
  entriesOf,
  untilArchive,
  untilArchived,
  untilEvicted,
} from './archive-processes.js';

const flags = { 'archive-interval': '1s', 'segment-bytes': '64KiB', 'retain-bytes': '128KiB' };

t.test('S3', { skip: withoutSeaweed }, async (t) => {
  const { endpoint, admin } = await startSeaweed(t);
  const proxy = await S3Proxy.start(t, endpoint);
  t.beforeEach(() => {
    proxy.heal();
    useEndpoint(proxy.endpoint);
  });

  await t.test(
    'wrong credentials and a missing bucket are named, and lose nothing',
    { skip: atQuickSize },
    async (t) => {
      const site = await Deployment.plan(t, 1, { ...flags, archive: 's3://created-later' });
      const check = `loglog ${site.serveArguments('n1').join(' ')} --check`;
      const restore = 'loglog restore s3://created-later --data new --id n1 --cluster-name new';
      const expectEverywhere = async (cause: string): Promise<void> => {
        await site.logged('n1', cause);
        for (const [command, expected] of [
          [check, 2],
          [restore, 2],
          ['loglog status', 3],
        ] as const) {
          const { status, stdout, stderr } = await site.attempt(command);
          const output = stdout.toString() + stderr;
          t.match({ status, output }, { status: expected, output: cause });
          t.notMatch(output + site.log('n1'), secretKey);
        }
      };
      // A new cluster would wait for its archive.
      site.node('n1').flags['archive'] = undefined;
      await site.start('n1');
      await site.stop('n1');
      site.node('n1').flags['archive'] = 's3://created-later';
      process.env['AWS_SECRET_ACCESS_KEY'] = `${secretKey}-wrong`;
      await site.start('n1');
      await using client = await connect(site.node('n1').address);
      const entries = await appendEntries(client, 20);
      await expectEverywhere('SignatureDoesNotMatch');
      await site.stop('n1');
      useEndpoint(proxy.endpoint, 'admin');
      await site.start('n1');
      await expectEverywhere('NoSuchBucket');
      await admin.createBucket({ Bucket: 'created-later' });
      t.match(await site.run(check), 'is valid');
      await untilEvicted(client);
      t.same(await entriesOf(client), entries);
    },
  );

  await t.test('in an outage appends continue, and the backlog drains afterwards', async (t) => {
    const archive = `${archiveUrl}/outage`;
    const site = await Deployment.start(t, 3, { ...flags, archive });
    await using client = await connect(site.ids.map((id) => site.node(id).address));
    const entries = await appendEntries(client, 20);
    await untilEvicted(client);
    await untilArchived(client);
    proxy.fault = () => 'unavailable';
    const { end } = await client.end();
    const backlog = await appendEntries(client, 20);
    await untilArchive(
      client,
      ({ problem = '', lagMs = 0 }) => /503/.test(problem) && lagMs > 3000,
    );
    const { leader } = await client.status();
    await site.retry(`loglog transfer ${leader === 'n1' ? 'n2' : 'n1'}`);
    backlog.push(...(await appendEntries(client, 20)));
    const { archivedOffset = NaN } = await untilArchive(client, ({ problem = '' }) =>
      /503/.test(problem),
    );
    t.ok(archivedOffset <= end, 'the new leader reports the backlog');
    for (const node of site.ids) {
      t.same(await entriesOf(client, { from: end, node }), backlog, `${node} has the backlog`);
    }
    const cold = await site.attempt('loglog cat --timeout 5s');
    t.not(cold.status, 0);
    t.equal(cold.stdout.length, 0, 'a reader does not skip the evicted entries');
    proxy.heal();
    await untilArchived(client);
    await untilEvicted(client, end);
    const corrupted = new Set<string | undefined>();
    proxy.fault = ({ url }) => {
      if (corrupted.has(url)) return undefined;
      corrupted.add(url);
      return 'corruptDownload';
    };
    t.same(await entriesOf(client), [...entries, ...backlog]);
    t.match(await site.run(`loglog verify ${archive}`), / 60 entries/);
  });

  await t.test('a reader stops at a missing or corrupt object, until it is put back', async (t) => {
    const archive = `${archiveUrl}/damage`;
    const site = await Deployment.start(t, 1, { ...flags, archive });
    const store = await openStore(archive);
    t.teardown(() => store.close());
    await using client = await connect(site.node('n1').address);
    const entries = await appendEntries(client, 30);
    await untilEvicted(client, 200_000);
    const { name = '' } =
      (await store.list('')).filter((each) => each.name.endsWith('.segment'))[1] ?? {};
    const intact = (await store.get(name)) ?? Buffer.alloc(0);
    const corrupt = Buffer.from(intact);
    flipBit(corrupt);
    for (const [damage, cause] of [
      [() => store.delete(name), /(is|are) missing/],
      [() => store.put(name, [corrupt]), /s3:.*\.segment.*checksum/s],
    ] as const) {
      await damage();
      const read: string[] = [];
      await t.rejects(entriesOf(client, {}, read), { code: 'DATA_CORRUPT', message: cause });
      t.same(read, entries.slice(0, Math.max(3, read.length)));
      const { status, stdout } = await site.attempt(`loglog verify ${archive}`);
      t.match({ status, report: stdout.toString() }, { status: 1, report: cause });
    }
    await store.put(name, [intact]);
    t.same(await entriesOf(client), entries);
  });

  await t.test('a node stops cleanly while the store hangs', async (t) => {
    const site = await Deployment.start(t, 1, { ...flags, archive: `${archiveUrl}/hang` });
    await using client = await connect(site.node('n1').address);
    await untilArchived(client);
    proxy.fault = () => 'hang';
    await appendEntries(client, 10);
    await site.stop('n1');
    t.match(site.log('n1'), '"msg":"stopped"');
  });
});
