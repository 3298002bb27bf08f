import t from 'tap';
import { planNodes } from '../../../cli/serve/local-cluster.js';
import { splitAddress } from '../../../common/parse/address.js';
import { freeBasePort } from '../../support/ports.js';
import { until } from '../api/grpc-fixture.js';
import { loopback, startAll } from './peer-fixture.js';

t.test('a node hears a leader again that an old membership does not list', async (t) => {
  const peerAddress = planNodes('', await freeBasePort(1), 1)[0]?.peerAddress ?? '';
  const listen = { ...loopback, ...splitAddress(peerAddress) };
  const [leader, replica] = await startAll(t, ['a', 'b'], (id) =>
    id === 'a' ? { listen, peerAddress } : {},
  );
  if (leader === undefined || replica === undefined) throw new Error('two nodes were started');
  await until(() => leader.node.up.has('b') && replica.node.up.has('a'));
  replica.transport.follow(new Map());
  await until(() => {
    leader.transport.send('b', { type: 'timeoutNow', term: 1 });
    return replica.node.received.length > 0;
  });
  t.equal(replica.node.received[0]?.from, 'a');
});

t.test(
  'a node hears a leader again that an old membership lists at a former address',
  async (t) => {
    const [current, former] = planNodes('', await freeBasePort(2), 2);
    const peerAddress = current?.peerAddress ?? '';
    const listen = { ...loopback, ...splitAddress(peerAddress) };
    const [leader, replica] = await startAll(t, ['a', 'b'], (id) =>
      id === 'a' ? { listen, peerAddress } : {},
    );
    if (leader === undefined || replica === undefined) throw new Error('two nodes were started');
    await until(() => leader.node.up.has('b') && replica.node.up.has('a'));
    const addresses = new Map([['a', former?.peerAddress ?? '']]);
    replica.transport.follow(addresses);
    await until(() => !leader.node.up.has('b'));
    replica.transport.follow(addresses, ['a']);
    await until(() => {
      leader.transport.send('b', { type: 'timeoutNow', term: 1 });
      return replica.node.received.length > 0;
    });
    t.equal(replica.node.received[0]?.from, 'a');
  },
);
