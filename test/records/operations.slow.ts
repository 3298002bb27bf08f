/** Jobs together with permissions, backups, a full disk and signals. */
import { execFile, spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { localHost } from '../../cli/serve/local-cluster.js';
import { hashOf } from '../server/access/access-fixture.js';
import { TestAuthority } from '../support/certificates.js';
import { freeBasePort } from '../support/ports.js';
import { loglogProgram } from '../support/program.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { baseVariables } from '../support/host-process.js';
import { application, bulkOf } from './application.js';

const run = promisify(execFile);
const program = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

t.test('a client needs read to see jobs, and append to change them', async (t) => {
  const authority = await TestAuthority.create(t);
  const tls = await authority.nodes('n1');
  const access = join(authority.directory, 'access.json');
  const clients = {
    worker: { rights: ['read', 'append'], tokens: [hashOf('worker')] },
    reader: { rights: ['read'], tokens: [hashOf('reader')] },
    observer: { rights: ['observe'], tokens: [hashOf('observer')] },
    elsewhere: { rights: ['read', 'append'], logs: ['orders'], tokens: [hashOf('elsewhere')] },
  };
  await writeFile(access, JSON.stringify({ clients }));
  const listen = `${localHost}:${await freeBasePort(1)}`;
  const directory = await temporaryDirectory(t);
  await application(t, { directory, listen, clusterName: 'test', tls, access });
  const as = (token: string) => application(t, { cluster: listen, tls: { ca: tls.ca }, token });
  const [worker, reader] = [await as('worker'), await as('reader')];
  await worker.queue().addBulk(bulkOf(2));
  const denied = { code: 'PERMISSION_DENIED', outcome: 'none' };
  const queue = reader.queue();
  await t.rejects(queue.add('job', {}), denied);
  await t.rejects(queue.drain(), denied);
  await t.rejects(reader.worker(null).getNextJob('token'), denied);
  await t.rejects(
    reader.loglog.locks.request('name', () => {}),
    denied,
  );
  t.equal(await queue.getWaitingCount(), 2);
  await t.rejects(as('elsewhere'), denied);

  const statusAs = async (token: string): Promise<unknown> => {
    const args = [loglogProgram, 'status', '--json', '--cluster', listen];
    const env = { ...baseVariables, LOGLOG_TLS_CA: tls.ca, LOGLOG_TOKEN: token };
    return JSON.parse((await run(process.execPath, args, { env })).stdout);
  };
  t.match(await statusAs('reader'), { jobs: { queues: [{ counts: { waiting: 2 } }] } });
  for (const token of ['elsewhere', 'observer'])
    t.match(
      await statusAs(token),
      { leader: String, jobs: null, jobsError: /permitted|permission/ },
      token,
    );
});

t.test('a restored backup has the jobs, and fences keep increasing', async (t) => {
  const root = await temporaryDirectory(t);
  const listen = `${localHost}:${await freeBasePort(1)}`;
  const [backup, restored] = [join(root, 'backup'), join(root, 'restored')];
  const loglog = (...args: string[]) => run(process.execPath, [loglogProgram, ...args]);
  const before = await application(t, { directory: join(root, 'data'), listen });
  const original = before.queue();
  await original.addBulk(bulkOf(3, { saved: true }));
  await original.upsertJobScheduler('nightly', { pattern: '0 0 1 1 *' });
  await loglog('backup', backup, '--all', '--cluster', listen);
  await original.add('lost', {});
  const fence = await before.loglog.locks.request('name', (lock) => lock.fence);
  await before.close();
  await loglog(
    'restore',
    backup,
    '--all',
    '--data',
    restored,
    '--id',
    'n1',
    '--cluster-name',
    'new',
  );
  const after = await application(t, { directory: restored, clusterName: 'new' });
  const queue = after.queue();
  t.same(
    (await queue.getWaiting()).map(({ data }) => data.saved),
    [true, true, true],
  );
  t.same([await queue.getJobSchedulersCount(), await queue.getDelayedCount()], [1, 1]);
  t.ok((await after.loglog.locks.request('name', (lock) => lock.fence)) > fence);
});

t.test('after SIGTERM, the running job finishes and no other starts', async (t) => {
  const directory = await temporaryDirectory(t);
  const ended = run(process.execPath, [program('signalled-main.js'), directory], {
    env: baseVariables,
  });
  t.match(await ended.catch((error: unknown) => error), { signal: 'SIGTERM', stderr: /^$/ });
  const counts = await (await application(t, { directory })).queue().getJobCounts();
  t.match(counts, { completed: 1, active: 0, waiting: 2 });
});

const mount = ['-rm', 'sh', '-c', 'mount -t tmpfs -o size=$1 tmpfs "$0" && shift && exec "$@"'];
const skip =
  spawnSync('unshare', [...mount, '/mnt', '1m', 'true']).status !== 0 &&
  'mount namespaces are unavailable';

t.test('a disk that is full of jobs is emptied by its workers', { skip }, async (t) => {
  const volume = await temporaryDirectory(t);
  const command = [process.execPath, program('full-disk-main.js'), join(volume, 'data')];
  await t.resolves(run('unshare', [...mount, volume, '128m', ...command]));
});

t.test(
  'workers stop before their results fill the disk, and resume after a removal',
  { skip: atQuickSize || skip },
  async (t) => {
    const volume = await temporaryDirectory(t);
    const command = [
      process.execPath,
      program('full-results-main.js'),
      join(volume, 'data'),
      '45',
      '8',
      'client',
    ];
    await t.resolves(run('unshare', [...mount, volume, '200m', ...command]));
  },
);
