import t from 'tap';
import { loadPeers, savePeers } from '../../../server/identity/peers-file.js';
import { chooseAddresses } from '../../../server/node/recorded-peers.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { someIdentity } from '../identity/identity-fixture.js';

const listOf = (hosts: string) => new Map(hosts.split(' ').map((host, i) => [`n${i + 1}`, host]));
const recorded = listOf('a b c');

/** The first and the second addresses of n1, which has recorded `a b c`. */
function choose(listed: string, here?: string[]): string[] {
  const { peers, otherAddresses } = chooseAddresses('n1', listOf(listed), recorded, here);
  return [peers, otherAddresses].map((addresses) => [...addresses.values()].join(' '));
}

t.test('a reordered list is only the second choice', async (t) => {
  t.same(choose('a c b'), ['a b c', 'c b']);
  t.same(choose('b c a', ['a']), ['a b c', 'c a']);
  t.same(choose('b c a', []), ['a b c', 'c a'], 'the host cannot reach itself');
  t.same(choose('b c a'), ['b b c', 'c a'], 'without a secret, binding the address fails');
});

t.test('a new address is tried before the recorded one', async (t) => {
  t.same(choose('a b x'), ['a b x', 'b c']);
  t.same(choose('x y z', ['a']), ['a y z', 'b c'], 'the own entry is wrong');
  t.same(choose('x y z', ['x', 'a']), ['x y z', 'b c'], 'the host has two names');
});

t.test('a directory on another host does not dial the recorded peers', async (t) => {
  for (const here of [['x'], [], undefined]) t.same(choose('x y z', here), ['x y z', '']);
  t.same(choose('b a c', ['b']), ['b a c', ''], 'two hosts have exchanged their directories');
});

t.test('the record belongs to one node of one lineage', async (t) => {
  const disk = new MemoryDisk();
  await disk.makeDirectory('/data');
  await savePeers(disk, '/data', someIdentity, recorded);
  t.same(await loadPeers(disk.crash(1), '/data', someIdentity), recorded);
  for (const change of [{ lineage: 8 }, { nodeId: 'z' }, { clusterId: 'c2' }])
    t.equal((await loadPeers(disk.crash(1), '/data', { ...someIdentity, ...change })).size, 0);
});
