/** "Salvage one log" in docs/operations/disasters.md: named logs are lost, and the default log is intact. */
import t from 'tap';
import { connect, Machine } from '../../../index.js';
import { atQuickSize } from '../../support/sizes.js';
import { add } from '../../machine/machine-fixture.js';
import type { Deployment } from './deployment.js';
import { Procedure } from './procedure.js';
import {
  chats,
  contentsOf,
  failingStatus,
  logNamed,
  logOfChat,
  paths,
  shardStoresOf,
  startSharded,
  urlOf,
} from './sharded-site.js';

const title = 'disasters.md: Salvage one log';
const node = '--data n1/data --id n1 --cluster-name orders';
const recover = 'loglog recover --data n1/data --id n1 --accept-loss-of orders';
const adopt = 'loglog logs adopt --all --replace';

/** The commands that `status` advises, with the values that it leaves to the operator. */
async function adviceOf(site: Deployment, shards: number): Promise<string[]> {
  const note = new RegExp(`note: .*stop n1, run 'loglog salvage( DATA\\S+){${shards}} --data.*`);
  const [line = ''] = note.exec(await failingStatus(site, note)) ?? [];
  return [...line.matchAll(/'(loglog [^']+)'/g)].map(([, command = '']) =>
    command.replaceAll('DATA', 'n1/data').replace('CLUSTER', 'orders'),
  );
}

async function removalOfNamedLogs(site: Deployment): Promise<string> {
  const { key } = await logNamed(site, '_machines');
  return `find n?/data/logs -mindepth 1 -maxdepth 1 ! -name ${key} -exec rm -r {} +`;
}

async function addToStock(site: Deployment, amount: string): Promise<number> {
  await using client = await connect([site.node('n1').address]);
  const options = { name: 'stock', directory: site.path('stock'), apply: add };
  await using stock = await Machine.open(client.log('goods'), options);
  return await stock.submit(amount);
}

t.test('the only node loses its named logs, and follows the advice of status', async (t) => {
  const site = await startSharded(t, 1);
  await site.run('loglog logs create goods');
  await addToStock(site, '3');
  const removal = await removalOfNamedLogs(site);
  await site.stop('n1');
  await site.run(removal);
  await site.start('n1');
  const [salvage = '', advisedAdoption = ''] = await adviceOf(site, 4);
  t.match(await site.attempt(salvage), { stderr: 'DIRECTORY_IN_USE' });
  await site.stop('n1');

  const refused = await site.attempt(`${recover} --all`);
  t.not(refused.status, 0);
  t.match(refused.stderr, /skipping log goods: .*empty copy of the log.*'loglog salvage'/);
  t.equal(refused.stderr.match(/skipping log streams-.*last copy.*'loglog salvage'/g)?.length, 4);
  t.notMatch(refused.stdout.toString(), 'adopt');
  const forced = await site.attempt(`${recover} --log ${logOfChat('chats/0')} --accept-partial`);
  t.match(forced.stderr, /DATA_CORRUPT.*last copy/, 'a flag does not give up the store of a shard');

  const misnamed = await site.attempt(`loglog salvage stock --log other ${node}`);
  t.match(misnamed, { status: 2, stderr: 'stock is not a store of log other' });
  t.match(await site.attempt(`loglog salvage n1/data/streams ${node}`), {
    stderr: 'DIRECTORY_NOT_EMPTY',
  });
  t.equal((await site.run(salvage)).match(/salvaged machine streams of log/g)?.length, 4);
  t.match(await site.attempt(salvage), { stderr: 'has an unregistered copy; adopt it' });
  t.match(await site.run(`loglog salvage stock ${node}`), 'salvaged machine stock of log goods');
  t.match(await site.run('loglog verify n1/data --all'), 'no problems found');
  await site.start('n1');
  await site.retry(`${advisedAdoption} || true; loglog status`);
  t.same(await contentsOf(site), paths);
  await t.rejects(addToStock(site, '1'), { code: 'WRONG_CLUSTER' }, 'the old store is kept');
  await site.run('rm -r stock');
  t.equal(await addToStock(site, '1'), 4);
});

t.test(
  'one shard loses its segments, and another one everything but its identity',
  { skip: atQuickSize },
  async (t) => {
    const site = await startSharded(t, 1);
    const logs = [...new Set(chats.map(logOfChat))];
    const [damaged, emptied] = await Promise.all(logs.map((name) => logNamed(site, name)));
    await site.killAll();
    await site.run(
      `cd n1/data/logs; rm -r ${damaged?.key}/log ${emptied?.key}/{log,truncation,checkpoint-*}`,
    );
    await site.start('n1');
    const status = await failingStatus(site, /does not serve its streams/);
    t.match(status, `log ${logs[0]} has no leader`);
    t.match(status, `shard ${logs[1]} does not serve its streams`);
    await site.logged('n1', 'may be their last copy');
    await site.stop('n1');
    for (const log of logs)
      t.match(await site.attempt(`${recover} --log ${log}`), {
        stderr: /DATA_CORRUPT.*'loglog salvage'/,
      });

    const salvage = new Procedure(t, site, title);
    const { stdout, stderr } = await site.attempt(salvage.commands(2));
    t.same(
      stdout
        .toString()
        .match(/streams-\w+-\d+/g)
        ?.toSorted(),
      logs.toSorted(),
    );
    t.equal(
      stderr.match(/skipping log .* is intact/g)?.length,
      2,
      'the other shards keep their replicas',
    );
    await site.start('n1');
    await salvage.retry(3);
    await salvage.retry(4, /chats\/4/);
    t.same(await contentsOf(site), paths);
  },
);

t.test('three nodes all lose their named logs', { skip: atQuickSize }, async (t) => {
  const site = await startSharded(t, 3);
  const removal = await removalOfNamedLogs(site);
  await site.killAll();
  await site.run(removal);
  await site.start(...site.ids);
  const [salvage = ''] = await adviceOf(site, 4);
  const oldStores = shardStoresOf(site, 'n2');
  await site.stop('n1');
  await site.run(salvage);
  await site.start('n1');
  await site.retry(`${adopt} || true; loglog status`);
  for (const id of site.ids) t.same(await contentsOf(site, paths, id), paths, id);
  t.same(
    oldStores.filter((store) => !shardStoresOf(site, 'n2').includes(store)),
    [],
    'the stores that were not salvaged are kept',
  );
  await site.stop('n1');
  const request = { method: 'POST', headers: { 'Content-Type': 'text/plain' }, body: '!' };
  t.equal((await fetch(urlOf(site, 'chats/0', 'n2'), request)).status, 204);
  t.same(
    await contentsOf(site, ['chats/0'], 'n3'),
    ['chats/0!'],
    'the shards are replicated again',
  );
});

t.test('the restore of a shard still rewinds its store', { skip: atQuickSize }, async (t) => {
  const site = await startSharded(t, 1);
  await site.run('loglog backup backup --all');
  const request = { method: 'POST', headers: { 'Content-Type': 'text/plain' }, body: '!' };
  t.equal((await fetch(urlOf(site, 'chats/0'), request)).status, 204);
  await site.stop('n1');
  await site.run(`loglog restore backup --log ${logOfChat('chats/0')} ${node}`);
  await site.start('n1');
  await site.retry(adopt);
  await site.logged('n1', 'rebuilding the store from the log');
  await site.retry('loglog status');
  t.same(await contentsOf(site), paths);
});
