import t from 'tap';
import { HardState } from '../../../server/identity/hard-state.js';
import { saveIdentity } from '../../../server/identity/identity.js';
import { loadPeers, savePeers } from '../../../server/identity/peers-file.js';
import { chooseAddresses, RecordedPeers } from '../../../server/node/recorded-peers.js';
import { resolveOptions } from '../../../server/settings/options.js';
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

t.test('a node dials the recorded peers only if their cluster has admitted it', async (t) => {
  const identity = { ...someIdentity, nodeId: 'n2', incarnation: 7 };
  const peers = { n1: '127.0.0.1:1001', n2: '127.0.0.1:1002', n3: '127.0.0.1:1003' };
  const settings = resolveOptions({ id: 'n2', clusterName: 'test', directory: '/data', peers });
  const { directory } = settings;
  const othersWith = async (admitted: number | null): Promise<string[]> => {
    const disk = new MemoryDisk();
    await disk.makeDirectory(directory);
    await (await HardState.create(disk, directory, { term: 0, vote: null, admitted })).close();
    await saveIdentity(disk, directory, identity);
    await savePeers(disk, directory, identity, listOf(`127.0.0.1:2001 ${peers.n2}`));
    const { chosen } = await RecordedPeers.load(disk, settings, async () => undefined);
    return [...chosen.otherAddresses.values()];
  };
  t.same(await othersWith(identity.incarnation), ['127.0.0.1:2001']);
  t.same(await othersWith(null), []);
});
