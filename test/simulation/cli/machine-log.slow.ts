/** What the commands and the console show of the reserved log, during and after the migration. */
import t from 'tap';
import { listCursors } from '../../../cli/commands/cursors/cursors.js';
import { checkLogs } from '../../../cli/commands/status/cluster-check.js';
import { healthFailure } from '../../../cli/commands/status/health-report.js';
import { problemIn, statusLines } from '../../../cli/commands/status/status-report.js';
import type { EntryRange } from '../../../console/backend/console-messages.js';
import { LogBrowser } from '../../../console/backend/log-browser.js';
import type { Client } from '../../../index.js';
import { MigrationSite } from '../migration/migration-site.js';

const site = await MigrationSite.ofLastRelease({ diskDelayMs: () => 20 }, (log) => {
  log.entry('first');
  for (let i = 0; i < 40; i += 1) log.command('m', `command ${i}`, 5000);
  log.entry('last');
});
t.teardown(() => site.cluster.close());
const { admin, cluster } = site;

async function report(): Promise<{ text: string; isClean: boolean; isHealthy: boolean }> {
  const status = await site.run(admin.status());
  const check = await site.run(checkLogs(admin, status, 3000));
  return {
    text: statusLines(status, check).join('\n'),
    isClean: problemIn(status, check) === undefined,
    isHealthy: healthFailure(status, check) === undefined,
  };
}

async function rowsOf(log: Client, name?: string): Promise<EntryRange['entries']> {
  const browser = new LogBrowser(log, new AbortController().signal, name);
  return ((await site.run(browser.ranges({ from: 0 }).next())).value as EntryRange).entries;
}

t.test('no check passes until the machines have their log', async (t) => {
  site.start();
  await site.run(cluster.leader());
  const texts: string[] = [];
  for (let found = await report(); !found.isClean && !found.isHealthy; found = await report()) {
    if (texts.push(found.text) > 1000) return void t.fail(found.text);
    await site.pass(50);
  }
  t.has((await site.run(admin.logs.list())).machines, { state: 'ready' });
  t.match(texts.join(), 'log _machines is still being created');
  await site.pass(10_000);
  t.match(await report(), { isClean: true, isHealthy: true, text: /^_machines +ready/m });
  t.match((await site.run(listCursors(admin, {}))).cursors, [
    { name: 'machine/m', log: '_machines' },
  ]);
});

t.test('the console skips old records, and decodes only the reserved log', async (t) => {
  const machines = admin.log('_machines');
  const records = await rowsOf(machines, '_machines');
  t.match(records.filter(({ record }) => record).at(0), { record: { count: 1 } });
  const append = async (): Promise<void> => {
    for await (const { data } of machines.read({ last: 1 })) await admin.append(data);
  };
  await site.run(append());
  const rows = await rowsOf(admin);
  t.match(
    rows.map(({ preview }) => atob(preview)),
    [/^first/, /^last/, /^LL[ma]1/],
  );
  t.same(
    rows.map(({ record }) => record),
    [undefined, undefined, undefined],
  );
});

t.test('a disk that is full only for the reserved log fails both checks', async (t) => {
  const machine = await site.run(site.open('m'));
  const [follower] = cluster.others(await site.run(cluster.leader()));
  follower.disk.roomBytes = 0;
  for (let i = 0; i < 100; i += 1) await site.run(machine.submit(`more ${'x'.repeat(5000)}`));
  await site.pass(2000);
  const { text, ...verdicts } = await report();
  t.same(verdicts, { isClean: false, isHealthy: false });
  t.match(text, `${follower.id} is read-only`);
  t.match(text, 'fault tolerance: 0 of 3');
  await site.run(machine.close());
});
