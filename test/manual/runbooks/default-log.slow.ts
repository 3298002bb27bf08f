/** "Restore only the default log" and "Restore one log" in docs/operations/backup.md, from a backup that predates the shards. */
import t from 'tap';
import { connect } from '../../../index.js';
import { until } from '../../support/embedded-cluster.js';
import { Deployment } from './deployment.js';
import { Procedure } from './procedure.js';

t.test(
  'newer shards outlive a restore of the default log, and adoption restores their routes',
  async (t) => {
    const site = await Deployment.plan(t, 3);
    for (const id of site.ids) site.node(id).flags['streams'] = site.node(id).streamsAddress;
    await site.start(...site.ids);
    const request = (path: string, init?: RequestInit): Promise<Response> =>
      fetch(`http://${site.node('n1').streamsAddress}/v1/stream/${path}`, init);
    const create = (path: string, body: string): Promise<Response> =>
      request(path, { method: 'PUT', body, headers: { 'content-type': 'text/plain' } });
    const untilReadable = (path: string): Promise<void> =>
      until(path, async () => (await (await request(path)).text()) === path);
    await until('the first stream', async () => (await create('plain', 'plain')).ok);
    await site.retry('loglog backup backup');
    await site.retry(
      'loglog streams shard app/chats/ --logs 2; loglog streams shard jobs/ --logs 1',
    );
    const paths = ['app/chats/1/a', 'jobs/1'];
    for (const path of paths) await until(path, async () => (await create(path, path)).ok);

    const restore = new Procedure(t, site, 'backup.md: Restore only the default log');
    restore.values.set('list chats/', 'list app/chats/');
    await restore.run(1);
    await site.stop(...site.ids);
    for (const id of site.ids) await restore.run(2, id);
    await restore.run(3);
    site.node('n1').flags['peers'] = `n1=${site.node('n1').peerAddress}`;
    await site.start('n1');
    await site.join('n1', 'n2', 'n3');
    await restore.retry(4);
    t.notMatch(await restore.retry(5, /^app\/chats\/1\/a\t/m), 'unregistered');
    const adopt = 'loglog logs adopt --all --replace --timeout 2m';
    t.equal(await site.run(adopt), 'every log is registered', 'the step of 0.13.0 is harmless');

    await site.stop('n1');
    await site.run(
      'loglog restore backup --log _machines --data n1/data --id n1 --cluster-name orders',
    );
    await site.start('n1');
    // Unlike the command, the API restores no route.
    await using client = await connect([site.node('n1').address]);
    await until('the adoption', async () => {
      const [replica] = (await client.logs.list()).unregistered;
      return (
        replica !== undefined &&
        (await client.logs.adopt(replica.key, { replace: true })).state === 'ready'
      );
    });
    await until(
      'a stream too early',
      async () => (await create('jobs/1', 'too early')).status === 201,
    );
    const first = await site.attempt(adopt);
    t.match(first, {
      status: 6,
      stderr: /under 'jobs\/' are intact.* stream jobs\/1 exists; save/,
    });
    await untilReadable('app/chats/1/a');
    const { logs } = JSON.parse(await site.run('loglog logs list --json')) as {
      readonly logs: readonly { readonly name: string }[];
    };
    const deletions = await Promise.all(
      logs.map(({ name }) => site.attempt(`loglog logs delete ${name} --yes`)),
    );
    t.same(
      deletions.map(({ status }) => status),
      [6, 6, 6],
      'a shard with streams cannot be deleted, even without a route',
    );

    await request('jobs/1', { method: 'DELETE' });
    t.equal(await site.run(adopt), "restored the route of prefix 'jobs/'");
    await untilReadable('jobs/1');
    t.same((await site.run('loglog streams list | cut -f 1')).split('\n'), [...paths, 'plain']);
  },
);
