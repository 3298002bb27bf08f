/** The command line with an archive in a directory. */
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { parseRestorePoint } from '../../../cli/commands/restore.js';
import { connect, Node } from '../../../index.js';
import { collect, textsOf } from '../../client/helpers.js';
import { atQuickSize } from '../../support/sizes.js';
import { Deployment } from '../../manual/runbooks/deployment.js';
import { appendEntries, entriesOf, untilArchived, untilEvicted } from './archive-processes.js';

async function start(t: Test, count: number): Promise<{ site: Deployment; url: string }> {
  const flags = { 'archive-interval': '1s', 'segment-bytes': '64KiB', 'retain-bytes': '128KiB' };
  const site = await Deployment.plan(t, count, flags);
  const url = pathToFileURL(site.path('archive')).href;
  for (const id of site.ids) site.node(id).flags['archive'] = url;
  await site.start(...site.ids);
  return { site, url };
}

const target = '--data drill --id n1 --cluster-name drill';

/** Runs a restore, reads the result with a node that has no archive option, and removes it. */
async function drill(site: Deployment, restore: string): Promise<string[]> {
  await site.run(`${restore} ${target}`);
  try {
    await using node = await Node.start({
      id: 'n1',
      clusterName: 'drill',
      directory: site.path('drill'),
    });
    await using client = node.client();
    return await entriesOf(client, { verify: true });
  } finally {
    await site.run('rm -r drill');
  }
}

t.test(
  'drills beside a running cluster restore a point in time, and skip a gap',
  { skip: atQuickSize },
  async (t) => {
    const { site, url } = await start(t, 1);
    const restore = `loglog restore ${url}`;
    await using client = await connect(site.node('n1').address);
    const before = await appendEntries(client, 20);
    await untilEvicted(client);
    let time = new Date(0);
    for await (const entry of client.read()) time = entry.time;
    const end = await site.run('loglog end');
    const all = [...before, ...(await appendEntries(client, 20))];
    await untilArchived(client);
    t.same(await drill(site, restore), all);
    t.same(await drill(site, `${restore} --until ${time.toISOString()}`), before);
    await site.run('loglog trim end');
    await untilArchived(client);
    t.same(await drill(site, restore), await entriesOf(client));
    t.same(await drill(site, `${restore} --until ${end}`), before, 'the trim is undone');

    await site.run('rm archive/*/*/log/0000000000000000.segment');
    const beforeTrim = `${restore} --until ${(await client.end()).dataEnd}`;
    const { status, stderr } = await site.attempt(`${beforeTrim} ${target}`);
    const from = Number(/add --from (\d+)/.exec(stderr)?.[1]);
    t.equal(status, 1);
    t.match(
      (await site.attempt(`loglog serve ${target} --listen 127.0.0.1:0`)).stderr,
      /restore into .* did not finish/,
    );
    t.same(
      await drill(site, `${beforeTrim} --from ${from}`),
      all.filter((entry) => parseInt(entry) >= from),
    );
  },
);

t.test('recover changes nothing if the archive is ahead of the survivor', async (t) => {
  const { site } = await start(t, 3);
  await using client = await connect(site.ids.map((id) => site.node(id).address));
  await untilArchived(client);
  await site.healthy();
  await site.stop('n3');
  const entries = await appendEntries(client, 2);
  await untilArchived(client);
  await site.killAll();
  const recover = (id: string): string =>
    `loglog recover --data ${id}/data --id ${id} --accept-loss-of orders`;
  t.has(await site.attempt(recover('n1')), { status: 0, stderr: '' });
  const state = 'cksum n3/data/identity n3/data/hard-state; loglog verify n3/data';
  const before = await site.run(state);
  const { status, stderr } = await site.attempt(recover('n3'));
  t.equal(status, 6);
  t.match(stderr, 'is ahead of this node', 'also true if the archive has only an empty batch more');
  t.equal(await site.run(state), before);
  t.same(await drill(site, /run '(loglog restore .*)'/.exec(stderr)?.[1] ?? 'false'), entries);
  t.has(await site.attempt(`${recover('n3')} --accept-partial`), { status: 0, stderr: '' });
  await site.run('rm -r archive; touch archive');
  t.match(await site.attempt(recover('n2')), { status: 0, stderr: /cannot compare .*ENOTDIR/ });
});

t.test('recover changes nothing if only the archive of a named log is ahead', async (t) => {
  const { site, url } = await start(t, 3);
  await using client = await connect(site.ids.map((id) => site.node(id).address));
  await client.logs.create('events');
  const log = client.log('events');
  await site.healthy();
  await site.stop('n3');
  const entries = await appendEntries(log, 2);
  await untilArchived(log);
  await site.killAll();
  // An election after the stop would also put the default log of n3 behind its archive.
  await site.run('find archive -mindepth 1 -maxdepth 1 ! -name logs -exec rm -r {} +');
  const node = '--data n3/data --id n3';
  const recover = `loglog recover ${node} --accept-loss-of orders`;
  const state = 'cksum n3/data/identity n3/data/logs/*/identity';
  const before = await site.run(state);
  const { status, stderr } = await site.attempt(recover);
  t.equal(status, 6);
  t.equal(await site.run(state), before);
  t.match(await site.run(`${recover} --accept-partial`), 'only member of log events');
  const flags = /--log events --lineage \d+/.exec(stderr)?.[0];
  await site.run(`loglog restore ${url} ${flags} ${node} --cluster-name orders`);
  await using survivor = await Node.start({
    id: 'n3',
    clusterName: 'orders',
    directory: site.path('n3/data'),
  });
  await using local = survivor.client();
  for (const { key } of (await local.logs.list()).unregistered)
    await local.logs.adopt(key, { replace: true });
  t.same(await entriesOf(local.log('events')), entries);
});

t.test('recover --all leaves nothing to adopt, and can be repeated after a start', async (t) => {
  const { site } = await start(t, 3);
  await site.run('loglog logs create events; loglog append --log events kept');
  await site.healthy();
  await site.killAll();
  const recover = 'loglog recover --data n1/data --id n1 --accept-loss-of orders --accept-partial';
  for (const command of [`${recover} --all`, recover]) {
    await site.run(command);
    await using node = await Node.start({
      id: 'n1',
      clusterName: 'orders',
      directory: site.path('n1/data'),
    });
    await using client = node.client();
    t.same(textsOf(await collect(client.log('events').read())), ['kept']);
    t.same((await client.logs.list()).unregistered, []);
  }
});

t.test('invalid arguments change nothing', async (t) => {
  const site = await Deployment.plan(t, 1);
  // A single node refuses the variable of a client.
  delete site.variables['LOGLOG_CLUSTER'];
  const check = `loglog serve ${target} --check --listen 127.0.0.1:7600`;
  for (const [command, stderr] of [
    [`loglog restore backup ${target} --until 10m`, /--until requires an archive URL/],
    [`${check} --http localhost:7600`, /--listen and --http both use port 7600/],
    [`${check} --peers n1=127.0.0.1:7600`, /--listen and --peers both use/],
    [`${check} --insecure --streams 0.0.0.0:7600`, /--listen and --streams both use/],
  ] as const) {
    t.match(await site.attempt(command), { status: 2, stderr });
  }
  await site.run(`${check} --http 127.0.0.2:7600`);
  t.equal(await site.run('ls -A'), '');
  t.same(parseRestorePoint('1700000000'), { offset: 1_700_000_000 });
  t.same(parseRestorePoint('2026-01-31 12:00+01:00'), { timeMs: Date.UTC(2026, 0, 31, 11) });
  for (const text of [
    '',
    '-1',
    '1.5',
    '1,000',
    '1e6',
    '0x10',
    '10MiB',
    '2026-02-30',
    'yesterday',
  ]) {
    t.throws(() => parseRestorePoint(text), text);
  }
});

t.test(
  'status names the command that gives a shard the archive age',
  { skip: atQuickSize },
  async (t) => {
    const { site } = await start(t, 1);
    const restart = async (flags: Record<string, string>): Promise<void> => {
      await site.stop('n1');
      Object.assign(site.node('n1').flags, flags);
      await site.start('n1');
    };
    await restart({ streams: '127.0.0.1:0' });
    await site.run('loglog streams shard chats/ --logs 1');
    await restart({ 'archive-retain-age': '36h' });
    const { status, stdout: output } = await site.attempt('loglog status');
    t.equal(status, 3);
    const [, remedy = 'false'] = /run '(loglog logs retain [^']+)'/.exec(String(output)) ?? [];
    t.match(await site.run(remedy), /archive 36h/);
    await site.run('until loglog status; do sleep 0.5; done');
  },
);
