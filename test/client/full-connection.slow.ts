/** More followers than one real connection carries. */
import { once } from 'node:events';
import { createConnection } from 'node:net';
import t from 'tap';
import { connect } from '../../index.js';
import { ProcessCluster } from '../support/process-cluster.js';

t.setTimeout(120_000);

t.test('further followers are refused, and other calls continue', async (t) => {
  const address = (await ProcessCluster.start(t, 1)).nodes[0]?.address ?? '';
  // The sixteenth and later connections of a node have 1,024 streams.
  for (let count = 0; count < 16; count += 1) {
    const { hostname, port } = new URL(`http://${address}`);
    const socket = createConnection(Number(port), hostname).on('error', () => {});
    t.teardown(() => void socket.destroy());
    await once(socket, 'connect');
  }
  await using client = await connect(address);
  await client.append('a');
  const readAll = async (): Promise<number> => {
    let count = 0;
    for await (const _ of client.read()) count += 1;
    return count;
  };
  const counts = await Promise.all(Array.from({ length: 1300 }, readAll));
  t.same(new Set(counts), new Set([1]), 'reads that end wait for each other');
  const follow = () => client.read({ follow: true })[Symbol.asyncIterator]();
  const followers = Array.from({ length: 1008 }, follow);
  await Promise.all(followers.map((follower) => follower.next()));
  await t.rejects(follow().next(), {
    code: 'RESOURCE_EXHAUSTED',
    message: /too many readers.* allows 1008/,
  });
  const refused = Array.from({ length: 5 }, readAll);
  await Promise.all(refused.map((read) => t.rejects(read, { code: 'RESOURCE_EXHAUSTED' })));
  const { end } = await client.append('b');
  t.equal((await client.end()).dataEnd, end);
  await followers.pop()?.return?.();
  t.equal(String((await follow().next()).value?.data), 'a');
});
