import t from 'tap';
import { until } from '../../support/embedded-cluster.js';
import { Gateway } from '../../system/reconnect/gateway.js';
import { startAll } from './peer-fixture.js';

t.jobs = 2;

for (const [index, stage] of ['upgrade', 'hello'].entries()) {
  t.test(`a stalled ${stage} is replaced before its timeout`, async (t) => {
    const gateway = new Gateway(0);
    const port = await gateway.listen();
    gateway.stallsAt = index + 1;
    const route = (from: string, _to: string, address: string): string => {
      if (from === 'a') return address;
      gateway.targetPort = Number(address.split(':')[1]);
      return `127.0.0.1:${port}`;
    };
    const [, b] = await startAll(t, ['a', 'b'], () => ({ electionTimeoutMs: 300_000 }), route);
    await until('the first attempt', () => gateway.callerPorts.length > 0);
    gateway.stallsAt = Infinity;
    await t.resolves(until('the handshake', () => b?.node.handshakes.has('a') === true));
  });
}
