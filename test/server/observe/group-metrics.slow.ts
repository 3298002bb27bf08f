/** The metrics of consumer groups and feeds on embedded nodes. test/manual/runbooks covers `loglog serve --streams`. */
import t from 'tap';
import { Streams } from '../../../index.js';
import { EmbeddedCluster, untilCommand } from '../../support/embedded-cluster.js';
import { sized } from '../../support/sizes.js';
import { failOn } from '../../streams/failed-groups.js';
import { get, valuesOf } from './metrics.js';

for (const thread of sized([true], [true, false])) {
  t.test(`a node exports the groups of its streams, with thread: ${thread}`, async (t) => {
    const node = (await EmbeddedCluster.start(t, 1, { http: '127.0.0.1:0', thread })).node('n1');
    const scrape = async (): Promise<string> => (await get(node.httpAddress, '/metrics')).text;
    t.notMatch(await scrape(), /^loglog_group/m);
    const streams = await Streams.open(node);
    await streams.shard('orders/', { logs: 2 });
    await failOn(streams, 'billing', { prefix: 'orders/' }, ['orders/1', 'orders/2', 'orders/3']);
    await failOn(streams, 'emails', { prefix: 'emails/', onFailure: 'skip' }, ['emails/1']);
    await streams.delete('orders/3');
    await (await streams.feed('emails/')).consume('late', { follow: false }, () => {});
    await node.client().cursor('late').save(0);
    await streams.append('emails/1', 'waiting');
    let text = '';
    await untilCommand(
      'the series',
      async () => /^loglog_group/m.test((text = await scrape())) && text.includes('{feed='),
    );
    const values = (name: string): (number | undefined)[] =>
      ['billing', 'emails'].map((group) =>
        valuesOf(text, `loglog_group_${name}`).get(`{group="${group}"}`),
      );
    const expected = {
      is_available: [1, 1],
      is_scanning: [0, 0],
      pending_bytes: [10, 7],
      pending_streams: [0, 1],
      leased_streams: [0, 0],
      retrying_streams: [0, 0],
      parked_streams: [2, 0],
      dead_letters: [0, 1],
      missed_bytes_total: [5, 0],
    };
    for (const [name, both] of Object.entries(expected)) t.same(values(name), both, name);
    t.equal(values('oldest_wait_seconds')[0], 0, 'parked streams do not wait');
    const lags = valuesOf(text, 'loglog_cursor_lag_bytes');
    t.same([...lags.keys()], ['{cursor="late"}', '{feed="emails/",cursor="late"}']);
    t.ok(lags.get('{feed="emails/",cursor="late"}'));
    t.ok(valuesOf(text, 'loglog_cursor_oldest_wait_seconds').has('{feed="emails/",cursor="late"}'));
    t.equal(text.match(/^# TYPE loglog_cursor_lag_bytes/gm)?.length, 1);
    await streams.close();
    await untilCommand(
      'the withdrawal of the series',
      async () => !/^loglog_group|{feed=/m.test(await scrape()),
    );
  });
}

t.test('without a quorum, scrapes succeed and the series disappear', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { http: '127.0.0.1:0' });
  const node = cluster.node('n1');
  const streams = await Streams.open(node);
  t.teardown(() => streams.close());
  await failOn(streams, 'billing', { prefix: 'orders/' }, ['orders/1']);
  const statuses = new Set<number>();
  const hasSeries = async (): Promise<boolean> => {
    const { status, text } = await get(node.httpAddress, '/metrics');
    statuses.add(status);
    return /^loglog_group_parked_streams/m.test(text);
  };
  await untilCommand('the series', hasSeries);
  await Promise.all(['n2', 'n3'].map((id) => cluster.stopNode(id)));
  // The port closes a connection after 5 s of silence, so a scrape that waited for the quorum would fail.
  await untilCommand('no series', async () => !(await hasSeries()));
  await cluster.startNode('n2');
  await untilCommand('the series again', hasSeries);
  t.same([...statuses], [200]);
});
