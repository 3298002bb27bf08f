/** Which claims stop a node. */
import { once } from 'node:events';
import t from 'tap';
import { WebSocket } from 'ws';
import { liveCertificates } from '../../../common/certificates.js';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import { checkUnclaimed, isClaim, isClaimable, saveClaim } from '../../../server/identity/claim.js';
import { NodeCertificates } from '../../../server/identity/node-certificates.js';
import { encodePeerHello } from '../../../server/peers/peer-codec.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { TestAuthority } from '../../support/certificates.js';
import { cluster, hello, startAll } from '../peers/peer-fixture.js';

const own = { ...cluster, nodeId: 'a', members: ['a'], founders: { a: 'a1' }, incarnation: 1 };
const member = { ...cluster, clusterId: 'c2'.repeat(32), nodeId: 'b', members: ['a'] };

t.test(
  'only a cluster that a node bootstrapped alone, and that has not grown, yields',
  async (t) => {
    t.ok(isClaimable(own, ['a']));
    t.notOk(isClaimable(own, ['a', 'b']), 'grown');
    t.notOk(isClaimable({ ...own, founders: {} }, ['a']), 'restored or recovered');
    t.notOk(isClaimable({ ...own, founders: cluster.founders }, ['a']), 'shrunk');
  },
);

t.test('only a cluster of the same name that has the node as a member claims it', async (t) => {
  t.ok(isClaim(own, { ...member, members: ['b'], currentMembers: ['a', 'b'] }));
  t.ok(isClaim(own, member), 'release 0.2.0');
  t.notOk(isClaim(own, { ...member, currentMembers: ['b'] }), 'it is only trying to add the node');
  t.notOk(isClaim(own, { ...member, clusterName: 'other' }));
  t.notOk(isClaim(own, { ...member, clusterId: own.clusterId, lineage: 8 }), 'a restored copy');
  t.notOk(isClaim(own, { ...member, nodeId: 'a' }), 'a namesake');
});

t.test('a claim survives a crash', async (t) => {
  const disk = new MemoryDisk();
  const node = {
    id: 'a',
    clusterName: 'orders',
    directory: '/data',
    peerAddress: 'a:1',
    members: ['a'],
  };
  await disk.makeDirectory('/data');
  await checkUnclaimed(disk, node);
  await saveClaim(disk, '/data', { nodeId: 'b', peerAddress: 'b:1', clusterId: 'c2' });
  await t.rejects(checkUnclaimed(disk.crash(1), node), {
    code: 'WRONG_CLUSTER',
    message: /--peer-listen a:1 --join b:1/,
  });
});

t.test('with TLS, only a caller with the certificate of that node is heard', async (t) => {
  const authority = await TestAuthority.create(t, 'orders');
  const certified = async (id: string) =>
    new NodeCertificates(
      await liveCertificates(await authority.nodes(id), systemClock, quiet),
      'orders',
      quiet,
    );
  const heard: string[] = [];
  const certificates = await certified('a');
  const [a] = await startAll(t, ['a'], () => ({
    certificates,
    onForeignCaller: ({ nodeId }) => void heard.push(nodeId),
  }));
  const agent = (await certified('c')).agent();
  for (const nodeId of ['b', 'c']) {
    const websocket = new WebSocket(`wss://${a?.transport.address}`, { agent });
    await once(websocket, 'open');
    websocket.send(encodePeerHello({ ...hello, nodeId, clusterId: member.clusterId }));
    await once(websocket, 'close');
  }
  t.strictSame(heard, ['c']);
});
