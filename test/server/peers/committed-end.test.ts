import t from 'tap';
import { until } from '../../support/embedded-cluster.js';
import { startPair } from './peer-fixture.js';

t.test('a handshake tells what its sender knows to be committed', async (t) => {
  const { a, b } = await startPair(t);
  const committed = { lastTerm: 3, endOffset: 2048 };
  a.node.state = { ...a.node.state, term: 99, committed };
  a.transport.restart();
  await until('the new handshake', () => b.node.handshakes.get('a')?.term === 99);
  t.same(b.node.handshakes.get('a')?.committed, committed);
});
