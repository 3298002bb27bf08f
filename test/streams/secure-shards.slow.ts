/**
 * Sharded streams on real processes with mTLS and an access file. Two of the five nodes must forward every request, and
 * every second one serves HTTP on another thread.
 */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import t from 'tap';
import { connect, Streams } from '../../index.js';
import { serialNumberAt } from '../support/certificates.js';
import { until } from '../support/embedded-cluster.js';
import { filesOf, issueAll, planWithTls } from '../manual/runbooks/tls-deployment.js';
import { connectHttp2 } from './http2-client.js';
import { textOf } from './simulated-streams.js';

const text = { 'content-type': 'text/plain' };
const rights = ['append', 'read'];
const clients = {
  app: { rights: [...rights, 'admin', 'observe'] },
  alice: { rights, streams: ['chats/alice/'] },
  gateway: { rights, logs: ['_default', 'streams-*'] },
  unscoped: { rights },
};

const site = await planWithTls(t, 5);
await writeFile(site.path('access.json'), JSON.stringify({ clients }));
await site.run('for name in alice gateway unscoped; do loglog certs client $name; done');
for (const id of site.ids) site.node(id).flags['access'] = site.path('access.json');
for (const id of site.ids.filter((_, index) => index % 2 === 0))
  site.node(id).flags['streams-threads'] = '2';
await site.start(...site.ids);
await site.retry('loglog streams shard chats/ --logs 1');

const addresses = site.ids.map((id) => site.node(id).address);
const connectAs = (name: string) => connect(addresses, { tls: filesOf(site, name) });

async function aliceAt(id: string) {
  const { streamsAddress } = site.node(id);
  const tls = filesOf(site, 'alice');
  await until(`the streams of ${id}`, () =>
    serialNumberAt(streamsAddress, tls).then(Boolean, () => false),
  );
  return connectHttp2(t, `https://${streamsAddress}/v1/stream/`, tls);
}

t.test('every node applies the prefix rules before it forwards', async (t) => {
  for (const id of site.ids) {
    const call = await aliceAt(id);
    const statuses = [
      await call('PUT', `chats/alice/${id}`, text, id),
      await call('PUT', 'chats/bob/1', text),
      await call('GET', 'chats/bob/1'),
      await call('GET', '?prefix=chats/'),
    ].map(({ status }) => status);
    t.same(statuses, [201, 403, 403, 403], id);
    t.equal(await (await call('GET', 'chats/alice/n1')).body, 'n1');
  }
});

t.test('a gateway without a node needs the permission for the shards', async (t) => {
  await using permitted = await connectAs('gateway');
  await using streams = await Streams.open(permitted, { replica: false });
  t.equal(await textOf(streams.read('chats/alice/n1')), 'n1');
  await using other = await connectAs('unscoped');
  await using denied = await Streams.open(other, { replica: false });
  await t.rejects(denied.append('chats/alice/n1', 'x'), {
    code: 'UNKNOWN_LOG',
    message: /permission/,
    outcome: 'none',
  });
});

t.test('a forwarded live read outlasts a renewal and the loss of a replica', async (t) => {
  await using admin = await connectAs('app');
  const [shard] = (await admin.logs.list()).logs;
  assert.ok(shard);
  const { nodes } = shard;
  const replica = shard.leader ?? String(nodes[0]);
  const [writing = '', reading = ''] = site.ids.filter((id) => !nodes.includes(id));
  const write = await aliceAt(writing);
  await write('PUT', 'chats/alice/live', text);
  const events = await (await aliceAt(reading))('GET', 'chats/alice/live?offset=-1&live=sse');
  let sequence = 0;
  const append = async (data: string, more = {}) => {
    const producer = { 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': `${sequence++}` };
    const headers = { ...text, ...producer, ...more };
    await until(
      `the append of ${data}`,
      async () => (await write('POST', 'chats/alice/live', headers, data)).status < 300,
    );
  };
  await append('a');
  await site.run(issueAll(site));
  await append('b');
  await site.process(replica).kill();
  await append('c');
  await site.start(replica);
  await append('d', { 'stream-closed': 'true' });
  const data = [...(await events.body).matchAll(/^event: data\n(?:id:.*\n)?data:(.*)$/gm)];
  t.equal(data.map(([, each]) => each).join(''), 'abcd');
});
