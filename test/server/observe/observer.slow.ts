import { once } from 'node:events';
import { connect as connectSocket } from 'node:net';
import type { Socket } from 'node:net';
import t from 'tap';
import { Node } from '../../../index.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';
import { freeBasePort } from '../../support/ports.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { readText } from '../../project/repository.js';
import { dashboardQueries, get, valuesOf } from './metrics.js';

t.test('a node that waits for the others is alive and not ready, and says why', async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await freeBasePort(3);
  const peers = {
    n1: `127.0.0.1:${port}`,
    n2: `127.0.0.1:${port + 1}`,
    n3: `127.0.0.1:${port + 2}`,
  };
  const start = (id: string, http?: string) =>
    Node.start({
      id,
      clusterName: 'test',
      directory: `${directory}/${id}`,
      peers,
      ...(http !== undefined && { http }),
    });
  const http = `127.0.0.1:${port + 10}`;
  // In a thread of its own.
  const first = start('n1', http);
  await until('an answer', () =>
    get(http, '/livez').then(
      ({ status }) => status === 200,
      () => false,
    ),
  );
  const waiting = await get(http, '/readyz');
  t.equal(waiting.status, 503);
  t.match(waiting.text, /^\[-\]log failed: still being opened\n/);
  t.match(waiting.text, /\nreadyz check failed\n$/);
  const nodes = await Promise.all([first, start('n2'), start('n3')]);
  t.teardown(() => Promise.all(nodes.map((node) => node.stop())));
  t.equal(nodes[0]?.httpAddress, http);
  t.equal(nodes[1]?.httpAddress, undefined);
  await until('readiness', async () => (await get(http, '/readyz')).status === 200);
  t.same(await get(http, '/readyz').then(({ text }) => text), 'ok\n');
  const { text } = await get(http, '/readyz?verbose');
  t.equal(text, '[+]log ok\n[+]serving ok\n[+]leader ok\n[+]admitted ok\nreadyz check passed\n');
});

t.test('metrics say what happens in a cluster', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { http: '127.0.0.1:0' });
  const leader = await cluster.leader();
  const client = await cluster.client();
  for (let i = 0; i < 10; i += 1) await client.append('hello');
  await cluster.settled();
  const { commitOffset } = await leader.status();
  const texts = await Promise.all(
    [...cluster.nodes.values()].map(async ({ id, httpAddress }) => {
      const { status, text, headers } = await get(httpAddress, '/metrics');
      t.equal(status, 200);
      t.match(headers.get('content-type'), /^text\/plain; version=0\.0\.4/);
      return { id, text };
    }),
  );
  for (const { id, text } of texts) {
    const isLeader = id === leader.id;
    const value = (name: string) => valuesOf(text, `loglog_${name}`).get('');
    t.equal(value('server_has_leader'), 1);
    t.equal(value('server_is_leader'), Number(isLeader));
    t.equal(value('commit_offset_bytes'), commitOffset);
    t.ok(Number(value('server_proposals_committed_total')) >= 10);
    t.ok(Number(value('server_leader_changes_seen_total')) >= 1);
    t.ok(Number(value('disk_wal_fsync_duration_seconds_count')) >= 10);
    t.equal(Number(value('server_commit_duration_seconds_count')) >= 10, isLeader);
    t.ok(Number(value('disk_free_bytes')) > 0);
    t.equal(value('disk_until_full_seconds'), undefined, 'there is no trend yet');
    const lags = valuesOf(text, 'loglog_follower_lag_bytes');
    const others = texts.flatMap((other) => (other.id === id ? [] : [`{peer="${other.id}"}`]));
    t.same([...lags.keys()].toSorted(), isLeader ? others.toSorted() : []);
    t.match(text, /^process_cpu_seconds_total /m);
  }
});

t.test('the series of a named log have its label, and leave with its replica', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { http: '127.0.0.1:0' });
  const client = await cluster.client();
  await client.logs.create('orders', { nodes: ['n1'] });
  const { end } = await client.log('orders').append('hello');
  const scrape = async (id: string): Promise<string> =>
    (await get(cluster.node(id).httpAddress, '/metrics')).text;
  const label = '{log="orders"}';
  const text = await scrape('n1');
  const labelsOf = (name: string): string[] => [...valuesOf(text, `loglog_${name}`).keys()];
  t.ok(Number(valuesOf(text, 'loglog_commit_offset_bytes').get(label)) >= end);
  t.same(labelsOf('server_proposals_committed_total'), ['', label]);
  t.same(labelsOf('disk_wal_fsync_duration_seconds_count'), ['', label]);
  t.same(labelsOf('disk_free_bytes'), ['']);
  t.same([...valuesOf(text, 'loglog_replica_is_running')], [[label, 1]]);
  const types = text.match(/^# TYPE .*/gm);
  t.equal(new Set(types).size, types?.length, 'each metric is declared once');

  await client.logs.move('orders', ['n2']);
  const fromCatalogue = `loglog_catalogue_has_leader${label} 1`;
  await until('only the series of the catalogue on n1', async () => {
    const lines = (await scrape('n1')).split('\n');
    return lines.filter((line) => line.includes('orders')).join() === fromCatalogue;
  });
  t.match(await scrape('n2'), label);
  await client.logs.delete('orders');
  await until('no series on n2', async () => !(await scrape('n2')).includes('orders'));
});

t.test('dashboard, alerts and guide name metrics that there are', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { http: '127.0.0.1:0' });
  const { text } = await get(cluster.node('n1').httpAddress, '/metrics');
  const exported = new Set(
    [...text.matchAll(/^# TYPE (\w+) (\w+)$/gm)].flatMap(([, name = '', type]) =>
      type === 'histogram' ? [name, `${name}_bucket`] : [name],
    ),
  );
  const files = [
    'deploy/alerts.yml',
    'docs/operations/monitoring.md',
    'docs/reference/metrics.md',
  ].map(readText);
  const asked = [...files, ...dashboardQueries()].flatMap(
    (part) => part.match(/\b(loglog|process|nodejs)_\w+/g) ?? [],
  );
  t.ok(asked.length > 20);
  t.same(
    asked.filter((name) => !exported.has(name)),
    [],
  );
});

t.test('without a leader a node is alive and not ready', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { http: '127.0.0.1:0' });
  const [survivor, ...others] = await cluster
    .followers()
    .then(async (followers) => [...followers, await cluster.leader()]);
  await Promise.all(others.map(({ id }) => cluster.stopNode(id)));
  const address = survivor?.httpAddress;
  await until('no leader', async () => (await get(address, '/readyz')).status === 503);
  t.match((await get(address, '/readyz')).text, /^\[-\]leader failed: /m);
  t.equal((await get(address, '/livez')).status, 200);
  const { text } = await get(address, '/metrics');
  t.equal(valuesOf(text, 'loglog_server_has_leader').get(''), 0);
});

t.test('other requests are told what there is', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1, { http: '127.0.0.1:0' });
  const { httpAddress } = cluster.node('n1');
  t.match(await get(httpAddress, '/'), { status: 404, text: /\/metrics/ });
  const posted = await get(httpAddress, '/livez', 'POST');
  t.match(posted, { status: 405, text: /use GET/ });
  t.equal(posted.headers.get('allow'), 'GET, HEAD');
  t.match(await get(httpAddress, '/livez', 'HEAD'), { status: 200, text: '' });
});

t.test('connections that send nothing do not keep a probe from its answer', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1, { http: '127.0.0.1:0' });
  const { httpAddress = '' } = cluster.node('n1');
  const port = Number(httpAddress.split(':')[1]);
  const silent: Socket[] = [];
  t.teardown(() => silent.forEach((socket) => socket.destroy()));
  for (let i = 0; i < 100; i += 1) {
    const socket = connectSocket(port, '127.0.0.1');
    socket.on('error', () => undefined);
    silent.push(socket);
    await once(socket, 'connect');
  }
  t.equal((await get(httpAddress, '/livez')).status, 200);
  await until('the oldest is closed', () => silent[0]?.destroyed === true);
});
