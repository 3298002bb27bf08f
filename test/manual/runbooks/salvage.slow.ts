/** "Salvage the stores" in docs/operations/disasters.md, after the only node has lost its log. */
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { Machine, sqliteStore } from '../../../index.js';
import type { Client, Command } from '../../../index.js';
import { findLibrary } from '../../../machine/sqlite/sqlite-database.js';
import type { SqliteDatabase } from '../../../machine/sqlite/sqlite-store.js';
import { until } from '../../support/embedded-cluster.js';
import { application } from '../../records/application.js';
import { addBacklog, backlogOf } from '../../records/backlog.js';
import { add } from '../../machine/machine-fixture.js';
import { bytesOf } from '../../simulation/space/small-cluster.js';
import { Deployment } from './deployment.js';
import { Procedure } from './procedure.js';
import { savedContent } from './saved-stores.js';
import { logNamed, untilStreamsSaved } from './sharded-site.js';

const hasSqlite = await findLibrary().then(Boolean, () => false);

function insert({ command, store }: Command<SqliteDatabase>): void {
  store.exec('CREATE TABLE IF NOT EXISTS people (name TEXT)');
  store.prepare('INSERT INTO people VALUES (?)').run(String(command));
}

t.test('streams, shards, jobs and machines outlive their log', async (t) => {
  const site = await Deployment.plan(t, 1, { 'segment-bytes': '64KiB' });
  const { flags, streamsAddress, address } = site.node('n1');
  flags['streams'] = streamsAddress;
  await site.start('n1');
  const connect = () => application(t, { cluster: [address], logger: quiet });
  const machines = async (client: Client) => ({
    counter: await Machine.open(client, {
      name: 'counter',
      directory: site.path('counter'),
      apply: add,
    }),
    people: hasSqlite
      ? await Machine.open(client, {
          name: 'people',
          store: sqliteStore(site.path('people.db')),
          apply: insert,
        })
      : undefined,
  });
  const paths = [...Array.from({ length: 50 }, (_, i) => `plain/${i}`), 'chats/1/a'];
  await site.retry('loglog streams shard chats/ --logs 1');
  const before = await connect();
  for (const path of paths) {
    await before.loglog.streams.create(path);
    await before.loglog.streams.append(path, Buffer.alloc(4000, path));
  }
  await addBacklog(before.queue());
  const backlog = await backlogOf(before.queue());
  // A store is not saved for the entries of other machines.
  let jobsEnd = Infinity;
  for await (const { data, end } of before.loglog.client.log('_machines').read({ last: 100 }))
    if (data.includes('"calls":')) jobsEnd = end;
  const old = await machines(before.loglog.client);
  await Promise.all([old.counter.submit('7'), old.people?.submit('Ada')]);
  await before.loglog.client.logs.create('orders');
  const openNamed = (client: Client) =>
    Machine.open(client.log('orders'), {
      name: 'stock',
      directory: site.path('stock'),
      apply: add,
    });
  const stock = await openNamed(before.loglog.client);
  await stock.submit('3');
  await stock.close();
  await Promise.all([old.counter.close(), old.people?.close(), before.close()]);
  await untilStreamsSaved(site, 'n1', paths);
  const { key } = await logNamed(site, '_machines');
  const jobs = site.path('n1/data/jobs');
  await until('the jobs are saved', async () => (await savedContent(jobs)).applied >= jobsEnd);
  await site.killAll();

  await site.run(`rm "$(ls n1/data/logs/${key}/log/*.segment | tail -n 1)"`);
  const listing = `cd n1/data; find streams jobs logs/${key}/log -type f | sort | xargs cksum`;
  const files = await site.run(listing);
  t.equal((await site.launch('n1').ended).how, 'exit status 1');
  t.match(site.log('n1'), 'DATA_CORRUPT');
  t.equal(await site.run(listing), files, 'nothing has changed');

  const salvage = new Procedure(t, site, 'disasters.md: Salvage the stores');
  await salvage.run(1);
  await salvage.run(2);
  const mistake = await site.attempt(salvage.commands(3).replace('/jobs', '/log'));
  t.match(mistake, { status: 2, stderr: 'is not the store of a state machine' });
  const named = await site.attempt(salvage.commands(3).replace(' --data', ' stock --data'));
  t.match(named, { status: 2, stderr: 'pass only stores of log _machines' });
  const stores = hasSqlite ? 'counter people.db' : 'counter';
  salvage.values.set(' --data', ` ${stores} --segment-bytes 64KiB --data`);
  const output = await salvage.run(3);
  t.notMatch(output, 'of log streams-', 'the intact replica of the shard is preferred');
  t.match(output, /machine streams .*\n.*machine loglog\/jobs .*\n.*machine counter/);
  salvage.values.clear();
  t.match(await site.run('loglog verify n1/data --all'), 'no problems found');
  flags['peers'] = undefined;
  await site.start('n1');
  const after = await connect();
  await t.rejects(machines(after.loglog.client), { code: 'WRONG_CLUSTER' }, 'old stores are kept');
  await site.run('rm -rf counter people.db*');
  t.match(await salvage.retry(5, /chats\/1\/a/), 'plain/0');

  const { streams, client } = after.loglog;
  await streams.create('new');
  await streams.append('new', Buffer.from('after'));
  await until('the shard', () => streams.inspect('chats/1/a').then(Boolean, () => false));
  for (const path of paths) t.same(await bytesOf(streams, path), Buffer.alloc(4000, path), path);
  t.same(await backlogOf(after.queue()), backlog);
  const { counter, people } = await machines(client);
  t.equal(await counter.submit('1'), 8);
  if (people) t.same(people.store.prepare('SELECT name FROM people').all(), [{ name: 'Ada' }]);
  const kept = await openNamed(client);
  t.equal(await kept.submit('1'), 4);
  await Promise.all([counter.close(), people?.close(), kept.close()]);
  await after.close();
});
