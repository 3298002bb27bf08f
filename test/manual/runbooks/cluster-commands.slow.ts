/** The commands of the manual for a cluster of `loglog serve`, outside the numbered procedures. */
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { freeBasePort } from '../../support/ports.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { Deployment } from './deployment.js';
import { codeIn, ManualShell } from './manual.js';
import { Procedure } from './procedure.js';

t.test('bootstrap with TLS, change the members, and use named logs', async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await freeBasePort(1);
  const shell = await ManualShell.create(t, directory, (script) =>
    script
      .replaceAll('10.0.0.', '127.0.0.')
      .replace(/:760([01])\b/g, (_, index: string) => `:${port + Number(index)}`)
      .replaceAll('/backup/', 'backup-'),
  );
  const serve = (command: string, id: string): void =>
    void shell.start(`LOGLOG_STREAMS=127.0.0.1:0 ${command.replace('/var/lib/loglog', id)}`);
  const follow = async (section: string, expected?: RegExp): Promise<string> =>
    shell.retry(codeIn(section, 1)[0], expected);
  const members = async (): Promise<string> => {
    const listed = JSON.parse(await shell.run('loglog members --json')).members;
    return listed
      .map(({ id, votes }: { id: string; votes: boolean }) => (votes ? id : `(${id})`))
      .join(' ');
  };

  const [certificates, first = '', check = ''] = codeIn(
    'deployment.md: Bootstrap with certificates',
    3,
  );
  await shell.run(`${certificates}loglog certs node n4 10.0.0.4`);
  for (const n of [1, 2, 3]) {
    const own = first.replace(/(--id |certs\/)n1/g, `$1n${n}`);
    serve(own.replace('--listen 10.0.0.1', `--listen 10.0.0.${n}`), `n${n}`);
  }
  await shell.retry(check, /leads/);
  shell.prelude = check.replace('loglog status', '');

  const [learner = '', add = ''] = codeIn('membership.md: Add a learner', 2);
  serve(learner, 'n4');
  await shell.retry(add);
  await follow('membership.md: Remove a learner');
  t.equal(await members(), 'n1 n2 n3');
  await shell.retry(add);
  await follow('membership.md: Replace a voter');
  t.equal(await members(), 'n1 n2 n4');
  await shell.retry(add.replaceAll('4', '3'));
  await follow('membership.md: Resize the cluster');
  t.equal(await members(), 'n1 n2 n3');

  t.match(await shell.run(codeIn('membership.md: Create and use a log', 1)[0]), '\norder 17\n');
  t.match(await follow('retention.md: Named logs'), /retention of log orders: .*GB|GiB/);
  const [shard = ''] = codeIn('membership.md: Sharded streams', 1);
  await shell.retry(shard.replace('--logs 12', '--logs 2'));
  await shell.retry(add);
  await follow('membership.md: Scale out', /the logs are balanced/);
  t.match(await follow('membership.md: Move a log'), 'log orders is on n2, n3, n4');

  const [backUp, upgrade] = codeIn('upgrades.md: Stop, install and start', 2);
  t.match(await shell.retry(backUp), 'before-upgrade/logs/orders');
  t.match(await shell.retry(upgrade), 'was already complete');
  t.match(await follow('backup.md: Back up a cluster'), 'backup-orders/logs/orders');
  await shell.run('loglog append exported');
  await shell.run(codeIn('backup.md: Export and import', 1)[0]);
  t.equal(await shell.run('loglog cat --frame line'), 'exported\nexported\n');
});

t.test('a restore drill, and the move of an archive', async (t) => {
  const site = await Deployment.plan(t, 1);
  const [old = '', next = ''] = ['old', 'new'].map((name) => pathToFileURL(site.path(name)).href);
  const { flags } = site.node('n1');
  Object.assign(flags, { archive: old, 'archive-interval': '1s' });
  await site.start('n1');
  await site.run('loglog append first');
  await site.retry("loglog status | grep 'lag 0 bytes'");

  const port = site.node('n2').address.replace(/.*:/, '');
  const shell = await ManualShell.create(t, site.directory, (script) =>
    script.replace('s3://example-bucket/loglog', old).replaceAll('7650', port),
  );
  const [drill = ''] = codeIn('archive.md: Restore drill', 1);
  t.match(await shell.run(drill.replace('> /dev/null', '--frame line')), /^first$/m);

  await site.stop('n1');
  flags['archive'] = next;
  await site.start('n1');
  const move = new Procedure(t, site, 'archive.md: Move the archive');
  move.values.set('s3://new-bucket/loglog', next).set('sleep 5', 'sleep 0.5');
  t.match(await move.run(3), `archive ${next}`);
});

t.test('a second cluster is set aside, and its entries are exported', async (t) => {
  const site = await Deployment.start(t, 3);
  await site.run('loglog append first');
  await site.healthy();
  await site.stop(...site.ids);
  await site.run('rm -r n1/data');
  const { flags, address, peerAddress } = site.node('n1');
  const { peers } = flags;
  flags['peers'] = `n1=${peerAddress}`;
  await site.start('n1');
  await site.run(`loglog append second --cluster ${address}`);
  await site.start('n2', 'n3');
  t.match((await site.process('n1').ended).lastLines.join(), 'WRONG_CLUSTER');

  const repair = new Procedure(t, site, 'troubleshooting.md: Second cluster');
  repair.values.set('127.0.0.1:7700', site.node('n4').address);
  await repair.run(1);
  flags['peers'] = peers;
  await site.start('n1');
  const second = (await ManualShell.create(t, site.directory)).start(repair.commands(3));
  await repair.retry(4);
  await second.kill();
  await repair.retry(5);
  await site.run('loglog append --frame u32 --file second.u32');
  t.equal(await site.run('loglog cat --frame line --node n1'), 'first\nsecond');
});
