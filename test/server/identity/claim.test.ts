/** Which claims stop a node. */
import { once } from 'node:events';
import t from 'tap';
import { WebSocket } from 'ws';
import { liveCertificates } from '../../../common/certificates.js';
import { quiet } from '../../../common/logger.js';
import { systemClock } from '../../../common/system.js';
import type { ClusterAnswer } from '../../../server/identity/bootstrap.js';
import type { ClaimKind, Origin } from '../../../server/identity/claim.js';
import { checkUnclaimed, claimIn, originOf, saveClaim } from '../../../server/identity/claim.js';
import { NodeCertificates } from '../../../server/identity/node-certificates.js';
import { encodePeerHello } from '../../../server/peers/peer-codec.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { TestAuthority } from '../../support/certificates.js';
import { cluster, hello, startAll } from '../peers/peer-fixture.js';

const own = { ...cluster, nodeId: 'a', members: ['a'], founders: { a: 'a1' }, incarnation: 1 };
const member = { ...cluster, clusterId: 'c2'.repeat(32), nodeId: 'b', members: ['a'] };

const log = { lineage: cluster.lineage, membershipOffset: 100 };

function kindOf(origin: Origin, changes: Partial<ClusterAnswer> = {}): ClaimKind | undefined {
  return claimIn({ ...member, ...changes } as ClusterAnswer, 'b:1', { ...own, origin, log })?.kind;
}

t.test('a cluster is established once it has had another member', async (t) => {
  t.equal(originOf(own, ['a']), 'bootstrapped');
  t.equal(originOf({ ...own, founders: {} }, ['a']), 'restored');
  t.equal(originOf(own, ['a', 'b']), 'established', 'grown');
  t.equal(originOf({ ...own, founders: {} }, ['a', 'b']), 'established', 'restored and grown');
  t.equal(originOf({ ...own, founders: cluster.founders }, ['a']), 'established', 'shrunk');
});

t.test('only a cluster of the same name that has the node as a member claims it', async (t) => {
  for (const origin of ['bootstrapped', 'restored'] as const) {
    t.equal(kindOf(origin, { members: ['b'], currentMembers: ['a', 'b'] }), 'cluster');
    t.equal(kindOf(origin), 'cluster', 'its log is not open yet');
    t.equal(kindOf(origin, { currentMembers: ['b'] }), undefined, 'it only tries to add the node');
    t.equal(kindOf(origin, { clusterName: 'other' }), undefined);
    t.equal(kindOf(origin, { nodeId: 'a' }), undefined, 'a namesake');
    t.equal(kindOf(origin, { isProvisional: true }), undefined, 'an empty node');
  }
  t.equal(kindOf('established'), undefined);
});

t.test('another lineage claims a restored node, and not the original', async (t) => {
  const other = { clusterId: own.clusterId, lineage: own.lineage + 1 };
  t.equal(kindOf('restored', other), 'lineage');
  t.equal(kindOf('restored', { ...other, currentMembers: ['b'] }), 'lineage', 'under any ID');
  t.equal(kindOf('restored', { ...other, isProvisional: true }), undefined, 'an empty node');
  t.equal(kindOf('bootstrapped', other), undefined);
  t.equal(kindOf('established', other), undefined);
});

t.test('a later membership of its own lineage claims a sole voter of any origin', async (t) => {
  for (const origin of ['bootstrapped', 'restored', 'established'] as const) {
    const at = (membershipOffset: number) =>
      kindOf(origin, { clusterId: own.clusterId, membershipOffset });
    t.same([at(99), at(100), at(101)], [undefined, undefined, 'later']);
  }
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
  await saveClaim(disk, '/data', {
    kind: 'lineage',
    nodeId: 'b',
    peerAddress: 'b:1',
    clusterId: 'c2',
  });
  await t.rejects(checkUnclaimed(disk.crash(1), node), {
    code: 'WRONG_CLUSTER',
    message: /was restored or recovered.*--peer-listen a:1 --join b:1/,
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
