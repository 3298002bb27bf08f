/** The commands of the guides for an application that calls `open`. */
import { join } from 'node:path';
import t from 'tap';
import { deferred } from '../../../common/call-scope.js';
import { quiet } from '../../../common/logger.js';
import { open } from '../../../index.js';
import { serveHttp } from '../../support/http-server.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { until } from '../../support/host-process.js';
import { application, bulkOf } from '../../records/application.js';
import { json } from '../../streams/simulated-streams.js';
import { codeIn, ManualShell } from './manual.js';

/** Times, process names and the widths of columns vary. */
function comparable(output: string): string {
  return output
    .trim()
    .replace(/\S+ \(process \d+ on \S+\)/g, 'process')
    .replace(/\d{4}-\S+Z|[\d.]+ s\b|\d{16}/g, '0')
    .replace(/ +/g, ' ');
}

t.test('inspect, repair, back up and restore', async (t) => {
  let close = async (): Promise<void> => {};
  const project = await temporaryDirectory(t, () => close());
  const directory = join(project, 'loglog-data');
  const app = await application(t, { directory, logger: quiet });
  ({ close } = app);
  const { keys, locks, streams } = app.loglog;
  const shell = await ManualShell.create(t, project);
  const enter = async (block = ''): Promise<void> => {
    for (const entry of block.split(/^\$ /m).slice(1)) {
      const [command = '', ...shown] = entry.split('\n');
      t.equal(comparable(await shell.run(command)), comparable(shown.join('\n')), command);
    }
  };

  const mail = app.queue('mail');
  await mail.addBulk([...bulkOf(41), { name: 'welcome', data: {}, opts: { attempts: 2 } }]);
  const worker = app.worker(
    async ({ name }) => {
      if (name === 'welcome') throw new Error('connection refused');
    },
    {},
    'mail',
  );
  await until('the failure', async () => (await mail.getFailedCount()) === 1);
  await worker.close();
  for (const block of codeIn('monitoring.md: Retry a failed job', 2)) await enter(block);

  await keys.set('session/Vq3kX0', { value: { user: 'ada' } });
  await keys.set('session/other', { value: { user: 'bob' } });
  await enter(codeIn('monitoring.md: Log a user out', 1)[0]);

  const released = deferred<void>();
  const requests = [1, 2].map(() => locks.request('migrate', () => released.promise));
  await shell.retry('loglog locks', /waiter/);
  await enter(codeIn('monitoring.md: Find the holder of a lock', 1)[0]);
  released.resolve();
  await Promise.all(requests);

  await streams.create('orders/ada', { ...json, content: { item: 'tea' } });
  const options = { prefix: 'orders/', attempts: 1, onError() {} };
  await streams.consume('billing', options, () => Promise.reject(new Error('declined')));
  const isParked = async () => (await streams.groups.list())[0]?.parked === 1;
  const [failures = ''] = codeIn('background-work.md: Failures', 1);
  for (const command of failures.trim().split('\n')) {
    await until('the parked stream', isParked);
    // In a terminal, the command asks instead.
    await shell.run(command.replace('discard', 'discard --yes'));
  }
  t.notOk(await isParked());

  await shell.run(codeIn('backup.md: Back up', 1)[0]);
  await app.close();
  const restore = codeIn('backup.md: Restore', 4).slice(0, 3).join('');
  t.match(await shell.run(restore), 'streams: 1, keys: 1, jobs: 42');
});

t.test('streams over HTTP, with curl', async (t) => {
  await using loglog = await open({ temporary: true, handleSignals: false, authorize: () => true });
  const port = await serveHttp(t, loglog.streams.handler());
  const shell = await ManualShell.create(t, await temporaryDirectory(t), (script) =>
    script.replace(':4437', `:${port}`),
  );
  // Without a terminal, curl would print a progress meter.
  shell.prelude = 'curl() { command curl --silent --show-error "$@"; }';
  for (const [section, expected] of [
    ['streams.md: HTTP streams', /^hello [^]*^data: ?hello /m],
    ['streams.md: Read from the end over HTTP', /^\[4,5\]\[2,3\][^]*^data: ?\[4,5\]/m],
  ] as const) {
    const curl = shell.start(codeIn(section, 1).join());
    await until(section, () => curl.output.includes('upToDate'));
    t.match(curl.output, expected);
    await curl.kill();
  }
});
