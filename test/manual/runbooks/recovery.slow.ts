/** Procedures after a failure of a process, a disk, a majority or a clock. */
import t from 'tap';
import { atQuickSize } from '../../support/sizes.js';
import { canMount } from '../../system/nemesis/namespace.js';
import { Deployment } from './deployment.js';
import { codeIn } from './manual.js';
import { Procedure } from './procedure.js';

const skip = !(await canMount()) && 'needs user namespaces';

t.test('one node fails at a time', async (t) => {
  const site = await Deployment.start(t, 3);
  const entriesOn = (id: string): Promise<string> =>
    site.run(`loglog cat --frame line --node ${id}`);
  await site.run('loglog append first');

  await t.test('the leader dies', async (t) => {
    const { leader } = await site.healthy();
    await site.process(leader).kill();
    await site.run('loglog append second');
    t.match(await site.attempt('loglog status'), { status: 3, stderr: leader });
    await site.start(leader);
    t.equal(await entriesOn(leader), 'first\nsecond');
  });

  await t.test('a disk corrupts data', async (t) => {
    await site.healthy();
    await site.stop('n1');
    await site.run('LC_ALL=C sed -i s/first/fyrst/ n1/data/log/*.segment');
    t.match(await site.attempt('loglog verify n1/data'), { status: 1 });
    await site.start('n1');
    t.equal(await entriesOn('n1'), 'first\nsecond');
    await site.logged('n1', 'repaired the log');
  });

  await t.test('a disk fails and is replaced', async (t) => {
    await site.healthy();
    await site.inject('n2', { writeError: 'EIO' });
    await site.run('loglog append third');
    t.equal((await site.process('n2').ended).how, 'exit status 1');
    t.match(site.log('n2'), 'DISK_FAILED');
    await site.inject('n2', {});
    const replacement = new Procedure(t, site, 'troubleshooting.md: Disk failure or replacement');
    t.match(await site.attempt(replacement.commands(1)), { status: 3, stderr: 'n2' });
    await replacement.run(3, 'n2');
    await site.start('n2');
    await replacement.retry(5);
    await site.healthy();
    t.equal(await entriesOn('n2'), 'first\nsecond\nthird');
  });

  await t.test('a node starts from an older copy', async (t) => {
    await site.stop('n3');
    await site.run('cp -a n3/data copy');
    await site.start('n3');
    await site.run('loglog append fourth');
    await entriesOn('n3');
    await site.stop('n3');
    await site.run('rm -r n3/data; mv copy n3/data');
    await site.start('n3');
    await site.logged('n3', 'as a new incarnation');
    await site.healthy();
    t.equal(await entriesOn('n3'), 'first\nsecond\nthird\nfourth');
  });

  await t.test(
    'hard-state is deleted, as advised for the last possible term',
    { skip: atQuickSize },
    async (t) => {
      await site.stop('n1');
      await site.run('rm n1/data/hard-state');
      await site.start('n1');
      t.not((await site.healthy()).nodes[0]?.incarnation, 1);
    },
  );
});

t.test('a majority is lost permanently', async (t) => {
  const site = await Deployment.start(t, 3);
  const offset = await site.run('loglog append kept');
  await site.retry('loglog logs create orders');
  await site.run('loglog append --log orders tea; loglog cat --log orders --node n2 --timeout 1m');
  await site.healthy();
  await site.stop('n1', 'n3');
  await site.run('rm -r n1/data n3/data');
  await site.start('n1', 'n3');
  const read = await site.attempt('loglog cat');
  t.same([read.status, String(read.stdout)], [3, 'kept'], 'the survivor still serves what it has');

  // As after an atomic snapshot of the file system, the directory was not closed cleanly.
  await site.killAll();
  const recovery = new Procedure(t, site, 'disasters.md: Recover from quorum loss');
  t.match(await recovery.run(1), 'n2/data');
  await recovery.run(2, 'n2');
  site.node('n2').flags['peers'] = `n2=${site.node('n2').peerAddress}`;
  await site.start('n2');
  await site.run('loglog append new');
  for (const id of ['n1', 'n3']) await recovery.run(3, id);
  await site.join('n2', 'n1', 'n3');
  await recovery.retry(4);
  t.same((await recovery.retry(5)).match(/leader|voter/g)?.toSorted(), [
    'leader',
    'voter',
    'voter',
  ]);
  await site.healthy();
  await site.process('n2').kill();
  await site.run('loglog append without-n2');
  t.equal(await site.run(`loglog cat --frame line --from ${offset}`), 'kept\nnew\nwithout-n2');
  await site.run('loglog append --log orders jam --timeout 1m');
  t.equal(await site.run('loglog cat --log orders --frame line'), 'tea\njam');
});

t.test('a cluster returns to the copy of one node, including a named log', async (t) => {
  const site = await Deployment.start(t, 3);
  await site.retry('loglog logs create orders');
  await site.run('loglog append --log orders tea; loglog cat --log orders --node n2 --timeout 1m');
  await site.healthy();
  await site.stop(...site.ids);
  await site.run('cp -a n2/data copy');
  await site.start(...site.ids);
  await site.run('loglog append --log orders abandoned --timeout 1m');
  await site.stop(...site.ids);

  const [putBack = ''] = codeIn('disasters.md: File system snapshots', 1);
  await site.run(putBack.replaceAll('/mnt/copy', 'copy').replaceAll('/var/lib/loglog', 'n2/data'));
  const recovery = new Procedure(t, site, 'disasters.md: Recover from quorum loss');
  recovery.values.set('recover', 'recover --all');
  recovery.skip(1);
  await recovery.run(2, 'n2');
  for (const id of ['n1', 'n3']) await recovery.run(3, id);
  site.node('n2').flags['peers'] = `n2=${site.node('n2').peerAddress}`;
  await site.start('n2');
  await site.join('n2', 'n1', 'n3');
  await recovery.retry(4);
  await recovery.retry(5);
  await site.retry('loglog status');
  await site.run('loglog append --log orders jam --timeout 1m');
  t.equal(
    await site.run('loglog cat --log orders --frame line --node n1 --timeout 1m'),
    'tea\njam',
  );
});

t.test('the clock of a single node was a year ahead', { skip: atQuickSize }, async (t) => {
  const site = await Deployment.plan(t, 1, { 'segment-bytes': '64KiB', 'retain-age': '2s' });
  await site.inject('n1', { clockAheadMs: 365 * 86_400_000 });
  await site.start('n1');
  await site.run('loglog append from-the-future');
  await site.inject('n1', {});
  await site.run(Deployment.appendKibibytes(512));
  t.match(site.log('n1'), 'clock is behind the last entry');
  await t.resolves(site.healthy(({ firstOffset }) => firstOffset > 0));
});

t.test('two containers mount one volume', { skip: atQuickSize || skip }, async (t) => {
  const site = await Deployment.start(t, 1);
  const container = 'unshare --user --map-root-user --net --mount';
  const second = `${container} "$NODE" "$MAIN" ${site.serveArguments('n1').join(' ')}`;
  const verifyReadOnly = `${container} sh -c 'mount --bind -o ro n1 n1 && "$NODE" "$MAIN" verify n1/data'`;
  await site.run('loglog append first');
  t.match(await site.attempt(`timeout 60 ${second}`), { stderr: 'DIRECTORY_IN_USE' });
  t.match(await site.attempt(verifyReadOnly), { stderr: 'DIRECTORY_IN_USE' });
  await site.process('n1').kill();
  t.match(await site.attempt(verifyReadOnly), { status: 0 }, 'the lock ends with the process');
  await site.run('rm n1/data/lock');
  t.match(await site.attempt(verifyReadOnly), { status: 0 }, 'no lock file is needed');
});
