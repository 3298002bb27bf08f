/** `loglog backup` by a client that may not read every log. */
import { writeFile } from 'node:fs/promises';
import t from 'tap';
import { hashOf } from '../server/access/access-fixture.js';
import { planWithTls } from '../manual/runbooks/tls-deployment.js';

t.test(
  'a backup covers the logs that the client may read, and --all demands the rest',
  async (t) => {
    const site = await planWithTls(t, 1);
    const clients = {
      app: { rights: ['admin'], logs: ['*'] },
      backup: { rights: ['read'], logs: ['_default', 'orders'], tokens: [hashOf('nightly')] },
    };
    await writeFile(site.path('access.yml'), JSON.stringify({ clients }));
    site.node('n1').flags['access'] = site.path('access.yml');
    await site.start('n1');
    await site.run('loglog logs create audit; loglog logs create orders');
    const command =
      'unset LOGLOG_TLS_CERT LOGLOG_TLS_KEY; LOGLOG_TOKEN=nightly loglog backup backup';
    t.match(await site.attempt(command), { status: 0, stderr: 'were not backed up: audit;' });
    t.equal(await site.run('ls backup/logs'), 'orders');
    await t.rejects(site.run(`${command} --all`), /could not back up log audit;/);
  },
);
