/** `loglog backup` by a client that may not read every log. */
import { writeFile } from 'node:fs/promises';
import t from 'tap';
import { hashOf } from '../server/access/access-fixture.js';
import { planWithTls } from '../manual/runbooks/tls-deployment.js';

t.test('a backup fails unless the client may read every log, and its advice works', async (t) => {
  const site = await planWithTls(t, 1);
  const clients = {
    app: { rights: ['admin'], logs: ['*'] },
    backup: { rights: ['read'], logs: ['_default', 'orders'], tokens: [hashOf('nightly')] },
  };
  await writeFile(site.path('access.yml'), JSON.stringify({ clients }));
  site.node('n1').flags['access'] = site.path('access.yml');
  await site.start('n1');
  await site.run('loglog logs create audit; loglog logs create orders');
  const command = 'unset LOGLOG_TLS_CERT LOGLOG_TLS_KEY; LOGLOG_TOKEN=nightly loglog backup backup';
  const refusal = {
    status: 7,
    stderr: /could not back up log audit; .* --log _default and --log NAME/,
  };
  t.match(await site.attempt(command), refusal);
  t.equal(await site.run('ls backup/logs'), 'orders', 'the other logs are copied');
  t.match(await site.attempt(`${command} --all`), refusal);
  t.match(await site.attempt(command.replace('backup backup', 'cat --log audit')), {
    stderr: /UNKNOWN_LOG .* names are exact, and a prefix ends in \*/,
  });
  for (const log of ['_default', 'orders'])
    t.has(await site.attempt(`${command} --log ${log}`), { status: 0, stderr: '' });
  t.has(await site.attempt('loglog verify backup --log _default'), { status: 0, stderr: '' });
});
