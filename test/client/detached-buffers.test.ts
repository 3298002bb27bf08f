/** A buffer that was transferred, as by `postMessage`, looks empty. */
import t from 'tap';
import { bodyOf } from '../../streams/api/call-arguments.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';

const rejection = { code: 'INVALID_ARGUMENT', outcome: 'none', message: /was transferred/ };

function detached(bytes = Uint8Array.of(1, 2)): Uint8Array {
  structuredClone(bytes, { transfer: [bytes.buffer] });
  return bytes;
}

const cluster = await SimulatedCluster.start();
t.teardown(() => cluster.close());
const client = cluster.client();
const run = <Value>(work: Promise<Value>) => cluster.clock.run(work);

t.test('a write that waits is rejected alone if its buffer is transferred', async (t) => {
  const writer = client.writer({ bytesInFlightMax: 1 });
  const [full, empty] = [Uint8Array.of(1, 2), Uint8Array.of()];
  const writes = ['before', full, empty, 'after'].map((data) =>
    writer.write(data).then(({ durable }) => durable),
  );
  detached(full);
  detached(empty);
  t.match(await run(Promise.allSettled(writes)), [
    { status: 'fulfilled' },
    { reason: rejection },
    { reason: rejection },
    { status: 'fulfilled' },
  ]);
  await t.rejects(run(writer.close()), rejection);
});

t.test('every call rejects a buffer that is already detached', async (t) => {
  await t.rejects(run(client.append(detached())), rejection);
  await t.rejects(run(client.append(['valid', detached()])), rejection);
  await t.rejects(run(client.append(detached(), { key: 'key' })), rejection);
  await t.rejects(run(client.fence(detached())), rejection);
  await t.rejects(run(client.writer().write(detached())), rejection);
  t.throws(() => bodyOf(detached()), rejection);
});

t.test('the log has only the valid entries, including an empty one', async (t) => {
  await run(client.append(Uint8Array.of(), { key: 'key' }));
  const stored: string[] = [];
  const read = async () => {
    for await (const { data } of client.read()) stored.push(String(data));
  };
  await run(read());
  t.same(stored, ['before', 'after', '']);
});
