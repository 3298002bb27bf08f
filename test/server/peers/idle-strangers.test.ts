import { once } from 'node:events';
import type { Socket } from 'node:net';
import t from 'tap';
import { discoveryPath } from '../../../server/identity/discovery.js';
import { until } from '../api/grpc-fixture.js';
import { connectTo, startPair } from './peer-fixture.js';

t.test('idle connections of strangers give way, and those of peers stay', async (t) => {
  const { a, b } = await startPair(t);
  const { address } = a.transport;
  const idle: Socket[] = [];
  for (let i = 0; i < 64; i += 1) {
    const socket = connectTo(address).on('error', () => undefined);
    t.teardown(() => socket.destroy());
    await once(socket, 'connect');
    idle.push(socket);
  }
  const response = await fetch(`http://${address}${discoveryPath}`);
  t.equal(response.status, 200, 'one more connection is answered');
  await until(() => idle[0]?.destroyed === true);
  t.equal(idle.at(-1)?.destroyed, false);
  t.same([...a.node.linkChanges, ...b.node.linkChanges], ['b up', 'a up'], 'no peer was cut off');
});
