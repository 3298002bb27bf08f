import t from 'tap';
import { LogLogError } from '../../../proto/errors.js';
import type { NodeStatus } from '../../../proto/node-status.js';
import { AddressProbes } from '../../../server/node/address-probes.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

t.test('probes are rare until one fails, which also withdraws old results', async (t) => {
  const clock = new VirtualClock();
  const requests: string[] = [];
  const countOf = (id: string): number => requests.filter((each) => each === id).length;
  let isBlocked = false;
  const statusOf = async (nodeId: string): Promise<NodeStatus> => {
    requests.push(nodeId);
    if (isBlocked) throw new LogLogError('UNAVAILABLE', 'refused');
    return { nodeId } as NodeStatus;
  };
  const probes = new AddressProbes({
    clock,
    network: {
      open: (id) => ({ service: { status: () => statusOf(id) }, close: () => undefined }),
    },
    clusterId: 'c',
    roundMs: 500,
    targets: () => new Map(['leader', 'follower'].map((id) => [id, id])),
    isUrgent: (id) => id === 'leader',
    hasPeerFailure: () => false,
    onChange: () => undefined,
    onRound: () => undefined,
  });
  await clock.pass(2100);
  requests.length = 0;
  await clock.pass(30_000);
  t.same([countOf('leader'), countOf('follower')], [20, 2]);
  isBlocked = true;
  await clock.pass(3000);
  t.same(probes.results, [{ node: 'leader', problem: 'refused' }]);
  isBlocked = false;
  await clock.pass(500);
  t.same(probes.results, [{ node: 'leader' }, { node: 'follower' }]);
  probes.close();
});

for (const [mtu, withinMs] of [
  [1450, 4000],
  [8950, 20_000],
] as const)
  t.test(`an address is unreachable while packets above ${mtu} bytes vanish`, async (t) => {
    const clock = new VirtualClock();
    let bytesMax = Infinity;
    const status = ({ padding = '' }: { padding?: string }): Promise<NodeStatus> =>
      new Promise(
        (resolve) => padding.length <= bytesMax && resolve({ nodeId: 'n1' } as NodeStatus),
      );
    const probes = new AddressProbes({
      clock,
      network: { open: () => ({ service: { status }, close: () => undefined }) },
      clusterId: 'c',
      roundMs: 500,
      targets: () => new Map([['n1', 'n1']]),
      isUrgent: () => true,
      hasPeerFailure: () => false,
      onChange: () => undefined,
      onRound: () => undefined,
    });
    await clock.pass(2100);
    bytesMax = mtu;
    for (const delayMs of [withinMs, 5000, 5000]) {
      await clock.pass(delayMs);
      t.match(probes.results, [{ problem: /MTU/ }]);
    }
    bytesMax = Infinity;
    await clock.pass(5000);
    t.same(probes.results, [{ node: 'n1' }]);
    probes.close();
  });
