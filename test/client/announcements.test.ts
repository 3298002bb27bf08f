/** A node announces changes of its status, so that waiting clients need no status requests. */
import t from 'tap';
import { grpcTransportAs } from '../../client/transport/grpc-transport.js';
import { EmbeddedCluster, until } from '../support/embedded-cluster.js';

const { signal } = new AbortController();

t.test('a status is confirmed until the leader changes', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  await client.append('first');
  const connection = grpcTransportAs({}).open(cluster.node('n1').address);
  t.teardown(() => connection.close());
  let status = await connection.service.status({}, signal);
  const isConfirmed = async () => (await connection.confirms?.(status, signal)) === true;
  await until('a confirmation after an append', async () => {
    status = await connection.service.status({}, signal);
    await client.append('entry');
    return isConfirmed();
  });
  await client.transfer();
  await t.resolves(until('the announcement', async () => !(await isConfirmed())));
});
