/** The destructive procedures for named logs and the archive, with the commands of the manual. */
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { atQuickSize } from '../../support/sizes.js';
import { Deployment } from './deployment.js';
import { codeIn } from './manual.js';
import { Procedure } from './procedure.js';
import { restoreCluster } from './restore-cluster.js';

t.test('named logs', async (t) => {
  const site = await Deployment.start(t, 3);
  const untilUnregistered = (): Promise<void> => site.retry('loglog logs list | grep unregistered');
  await site.retry('loglog logs create orders');
  await site.run('loglog append --log orders first');

  await t.test('delete a log, and restore it', async (t) => {
    const deletion = new Procedure(t, site, 'membership.md: Delete a log');
    deletion.values.set('delete orders', 'delete orders --yes');
    await deletion.run(1);
    await deletion.run(2);
    t.notMatch(await deletion.run(3), /^orders /m);

    const restore = new Procedure(t, site, 'backup.md: Restore one log');
    await site.stop('n1');
    await restore.run(1);
    await site.start('n1');
    await untilUnregistered();
    await restore.retry(2);
    t.match(await restore.retry(3, /^orders .*n1,n2,n3/m), /first$/);
  });

  await t.test('recover a log', async (t) => {
    const recovery = new Procedure(t, site, 'disasters.md: Recover one log from quorum loss');
    await site.stop('n1', 'n2');
    t.match(await recovery.run(1), 'n2/data');
    await recovery.run(2, 'n2');
    await site.start('n1', 'n2');
    await untilUnregistered();
    await recovery.retry(3);
    t.match(await recovery.retry(4, /^orders .*n1,n2,n3/m), /first$/);
  });

  await t.test('replace a failed replica', { skip: atQuickSize }, async (t) => {
    const repair = new Procedure(t, site, 'troubleshooting.md: Failed replica of a named log');
    const { logs } = JSON.parse(await repair.run(1)) as { logs: { key: string }[] };
    repair.values.set('KEY', logs[0]?.key ?? '');
    await site.stop('n3');
    await repair.run(2, 'n3');
    await site.start('n3');
    await repair.retry(4);
    t.equal(await site.run('loglog cat --log orders --node n3 --timeout 1m'), 'first');
  });

  await t.test('scale in', { skip: atQuickSize }, async (t) => {
    const scaling = new Procedure(t, site, 'membership.md: Scale in');
    await site.add('n1', 'n4');
    await site.retry('loglog logs move orders n2,n3,n4');
    await scaling.retry(1);
    await scaling.retry(2);
    await site.stop('n4');
    t.notMatch(await scaling.retry(3), /^orders .*n4/m);
  });

  await t.test('restore the whole cluster', async (t) => {
    await site.run('rm -r backup; loglog backup backup --all');
    await restoreCluster(t, site, 'backup');
    const logs = await site.run('loglog logs list');
    t.match(logs, /^orders .*n1/m);
    t.notMatch(logs, 'unregistered');
    t.equal(await site.run('loglog cat --log orders'), 'first');
  });
});

t.test('the archive', async (t) => {
  const site = await Deployment.plan(t, 1, { 'segment-bytes': '64KiB', 'retain-bytes': '128KiB' });
  const url = pathToFileURL(site.path('archive')).href;
  const { flags } = site.node('n1');
  Object.assign(flags, { archive: url, 'archive-interval': '1s' });
  await site.start('n1');
  await site.run(`loglog append first; ${Deployment.appendKibibytes(512, 32)}; loglog append last`);
  await site.retry("loglog status | grep 'lag 0 bytes' | grep 'on disk from [1-9]'");

  await t.test('restore it', async (t) => {
    t.match(await restoreCluster(t, site, url, { archive: url }), /last$/);
  });

  await t.test('revert to a copy, and move it', async (t) => {
    const [putBack = ''] = codeIn('disasters.md: File system snapshots', 1);
    const revert = new Procedure(t, site, 'disasters.md: Recover from quorum loss');
    revert.values.set('-of orders', '-of orders-2 --all --accept-partial').set('n2', 'n1');
    // A single node needs no survey, and has no other nodes to add.
    for (const step of [1, 3, 4]) revert.skip(step);
    await site.stop('n1');
    await site.run('cp -a n1/data copy; rm -r n1/data.old');
    flags['archive-interval'] = '1s';
    await site.start('n1');
    await site.run('loglog append abandoned');
    await site.retry("loglog status | grep 'lag 0 bytes'");
    await site.stop('n1');
    await site.run(
      putBack.replaceAll('/mnt/copy', 'copy').replaceAll('/var/lib/loglog', 'n1/data'),
    );
    await revert.run(2);
    flags['archive'] = `${url}-2`;
    await site.start('n1');
    await revert.retry(5);
    await site.retry("loglog status | grep 'archive-2: .*lag 0 bytes'");
    t.match(await site.run('loglog tail --last 1'), /last$/);
  });

  await t.test('switch it off', { skip: atQuickSize }, async (t) => {
    const off = new Procedure(t, site, 'archive.md: Switch the archive off');
    await off.run(1);
    await site.stop('n1');
    flags['archive'] = 'off';
    await site.start('n1');
    await site.healthy(({ firstOffset }) => firstOffset > 0);
    t.notMatch(await off.run(3), /^archive/m);
    t.match(await site.attempt('grep -rq first backup/log'), { status: 0 }, 'evicted entries');
  });
});
