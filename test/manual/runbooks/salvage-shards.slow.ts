/** "Salvage the stores" in docs/operations/disasters.md, when shards are lost with the default log. */
import t from 'tap';
import type { Test } from 'tap';
import { atQuickSize } from '../../support/sizes.js';
import type { Deployment } from './deployment.js';
import { Procedure } from './procedure.js';
import {
  chats,
  contentsOf,
  failingStatus,
  logNamed,
  logOfChat,
  paths,
  startSharded,
  urlOf,
} from './sharded-site.js';

const title = 'disasters.md: Salvage the stores';
const lostLog = logOfChat('chats/0');

async function startAlone(site: Deployment): Promise<void> {
  site.node('n1').flags['peers'] = undefined;
  await site.start('n1');
}

function procedure(test: Test, site: Deployment): Procedure {
  const salvage = new Procedure(test, site, title);
  salvage.values.set(
    ' --data /var/lib/loglog --id n1 --cluster-name',
    ' --segment-bytes 64KiB --data /var/lib/loglog --id n1 --cluster-name',
  );
  salvage.values.set(' /var/lib/loglog.damaged/jobs', '');
  return salvage;
}

t.test('the shards are salvaged after the loss of log/ and logs/', async (t) => {
  const site = await startSharded(t, 1);
  await site.killAll();
  await site.run('rm -r n1/data/log n1/data/logs');
  const salvage = procedure(t, site);
  await salvage.run(1);
  salvage.skip(2);
  const output = await salvage.run(3);
  t.equal(output.match(/salvaged machine streams of log/g)?.length, 3);
  t.match(output, /created machine streams of log \S+, which had no streams/);
  t.match(output, 'were not salvaged', 'it says what is missing');
  await startAlone(site);
  await salvage.retry(5, /chats\/4/);
  t.same(await contentsOf(site), paths);
  for (let room = 2; room < 10; room += 1)
    t.equal((await fetch(urlOf(site, `rooms/${room}`), { method: 'PUT' })).status, 201);
});

t.test(
  'a shard without a store is named, and can come from another node',
  { skip: atQuickSize },
  async (t) => {
    const site = await startSharded(t, 1);
    const { id } = await logNamed(site, lostLog);
    await site.killAll();
    await site.run(
      `rm -r n1/data/log n1/data/logs; mkdir -p other/shards; mv n1/data/streams/shards/${id} other/shards`,
    );
    const salvage = procedure(t, site);
    await salvage.run(1);
    const complete = salvage
      .commands(3)
      .replace('--data n1/data', 'other/shards/* --data complete');
    t.match(await site.run(complete), `of log ${lostLog} as of offset`);
    const { status, stderr } = await site.attempt(salvage.commands(3));
    t.equal(status, 3);
    t.match(stderr, `the streams under 'chats/' in ${lostLog} were not salvaged`);
    salvage.skip(2);
    await startAlone(site);
    const problems = await failingStatus(
      site,
      new RegExp(`routed to logs that do not exist: ${lostLog}; `),
    );
    const advised = [...problems.matchAll(/'(loglog streams shard [^']+)'/g)].map(
      ([, command]) => command,
    );
    t.same(advised, [
      'loglog streams shard chats/ --logs 2',
      'loglog streams shard rooms/ --logs 2',
    ]);
    await site.run(advised.join('\n'));
    await salvage.retry(5);
    const kept = chats.filter((path) => logOfChat(path) !== lostLog);
    t.same(await contentsOf(site, kept), kept);

    await site.stop('n1');
    const late = 'loglog salvage other/shards/* --data n1/data --id n1 --cluster-name orders';
    t.match(await site.attempt(late), { stderr: 'pass the name as --log' });
    t.match(await site.attempt(`${late} --log ${logOfChat(kept[0] ?? '')}`), {
      stderr: 'is not a store of log',
    });
    await site.run(`${late} --log ${lostLog}`);
    await site.start('n1');
    await site.retry(`loglog logs adopt ${lostLog} --replace`);
    await salvage.retry(5, /chats\/0/);
    t.same(await contentsOf(site), paths);
  },
);

t.test(
  'intact replicas are recovered, and the other shards salvaged',
  { skip: atQuickSize },
  async (t) => {
    const site = await startSharded(t, 1);
    const { key } = await logNamed(site, lostLog);
    await site.killAll();
    await site.run(`rm -r n1/data/log n1/data/logs/${key}/log`);
    const salvage = procedure(t, site);
    await salvage.run(1);
    const uncopied = await site.attempt(
      salvage.commands(3).replace('--data n1/data', '--data uncopied'),
    );
    t.equal(uncopied.stderr.match(/has an intact replica; copy/g)?.length, 3);
    await salvage.run(2);
    t.same((await salvage.run(3)).match(/streams-\w+-\d+/g), [lostLog]);
    await startAlone(site);
    await salvage.retry(5, /chats\/4/);
    t.same(await contentsOf(site), paths);
  },
);
