/** What `status` and `health` report about the archives of all logs, with real processes and a directory. */
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { atQuickSize } from '../../support/sizes.js';
import { Deployment } from '../../manual/runbooks/deployment.js';

const flags = { 'segment-bytes': '64KiB', 'archive-interval': '1s' };
const drained = "loglog status | grep 'lag 0 bytes'";

t.test('an empty mount point is an outage, and leaves no gap', async (t) => {
  const site = await Deployment.plan(t, 1, { ...flags, 'retain-bytes': '128KiB' });
  const url = pathToFileURL(site.path('mount')).href;
  site.node('n1').flags['archive'] = url;
  await site.start('n1');
  await site.run(Deployment.appendKibibytes(400, 20));
  await site.retry(`${drained} | grep -v 'from 0$'`);
  const content = await site.run('loglog cat | cksum');

  await site.run('mv mount detached; mkdir mount; loglog logs create late');
  await site.run(`loglog append during --log late; ${Deployment.appendKibibytes(400, 20)}`);
  await site.retry("(loglog status || true) | grep -c 'directory is missing; mount' | grep -x 2");
  t.match(await site.attempt('loglog status'), { status: 3, stderr: /found 2 problems/ });
  t.match(await site.attempt('loglog health'), { status: 0, stderr: /warning: log late: cannot/ });
  t.equal(await site.run('find mount -mindepth 1'), '');
  await site.stop('n1');
  await site.start('n1');
  t.match(await site.attempt('loglog cat --timeout 2s'), { stderr: /DEADLINE/ }, 'not a loss');

  await site.run('rmdir mount; mv detached mount');
  await site.retry(drained);
  await t.resolves(site.run(`loglog verify ${url} --all`));
  t.equal(await site.run('loglog cat > all; head -c 409600 all | cksum'), content);
  const end = await site.run('loglog end');
  await site.stop('n1');
  await site.run(
    `rm -r n1/data; loglog restore ${url} --data n1/data --id n1 --cluster-name orders`,
  );
  await site.start('n1');
  t.equal(await site.run('loglog end'), end);
  await t.resolves(site.run('loglog cat | cmp - all'));
});

t.test(
  'a move is not complete before every named log has moved',
  { skip: atQuickSize },
  async (t) => {
    const site = await Deployment.plan(t, 1, flags);
    const [from, to] = ['old', 'new'].map((name) => pathToFileURL(site.path(name)).href);
    site.node('n1').flags['archive'] = from;
    await site.start('n1');
    await site.run('loglog logs create audit --retain-bytes 128KiB');
    await site.run(`${Deployment.appendKibibytes(600, 20)} --log audit`);
    await site.retry("loglog status --log audit | grep 'lag 0 bytes' | grep -v 'from 0$'");
    const content = await site.run('loglog cat --log audit | cksum');

    await site.stop('n1');
    await site.run('mkdir -p new/logs; touch new/logs/audit');
    site.node('n1').flags['archive'] = to;
    await site.start('n1');
    await site.retry(`(loglog status || true) | grep 'log audit: cannot'`);
    const { status, stdout } = await site.attempt('loglog status');
    t.equal(status, 3);
    t.match(stdout.toString(), `archive ${to}: `);
    t.notMatch(stdout.toString(), 'lag 0 bytes');

    await site.run('rm new/logs/audit');
    await site.retry(drained);
    const { logs, problems } = JSON.parse(await site.run('loglog status --json'));
    t.match(logs, [{ name: 'audit', archive: { url: `${to}/logs/audit`, lagBytes: 0 } }]);
    t.strictSame(problems, []);
    await site.run(`rm -r old; loglog verify ${to} --all`);
    t.equal(await site.run('loglog cat --log audit | cksum'), content);
  },
);

t.test('a named log without a leader fails status and health', { skip: atQuickSize }, async (t) => {
  const site = await Deployment.start(t, 1);
  await site.run('loglog logs create audit; loglog append --log audit first; loglog health');
  await site.stop('n1');
  await site.run('cp n1/data/identity n1/data/logs/*/');
  await site.start('n1');
  await site.logged('n1', 'a replica has failed');
  t.match(await site.attempt('loglog health'), { status: 3, stderr: /log audit has no leader/ });
  const { status, stdout } = await site.attempt('loglog status');
  t.equal(status, 3);
  t.match(stdout.toString(), /log audit has no leader\nlog audit on n1: /);
  const series = await site.metric('n1', 'loglog_catalogue_has_leader');
  t.strictSame([...series.values()], [0]);
});
