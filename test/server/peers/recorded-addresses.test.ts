import t from 'tap';
import { until } from '../api/grpc-fixture.js';
import { startAll } from './peer-fixture.js';

t.test('nodes whose lists are reordered reach each other at the recorded addresses', async (t) => {
  const otherAddresses = new Map<string, string>();
  const started = await startAll(
    t,
    ['a', 'b', 'c'],
    () => ({ otherAddresses }),
    (from, to, address) => {
      otherAddresses.set(to, address);
      // Node c lists the address of a for b.
      return from === 'c' && to === 'b' ? (otherAddresses.get('a') ?? '') : address;
    },
  );
  const peersOf = () => started.map(({ node }) => [...node.handshakes.keys()].toSorted().join());
  await until(() => peersOf().every((peers) => peers.includes(',')));
  t.same(peersOf(), ['b,c', 'a,c', 'a,b']);
});
