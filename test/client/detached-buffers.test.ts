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

t.test('a write that waits stores its buffer as it was at the call', async (t) => {
  const writer = client.writer({ bytesInFlightMax: 1 });
  const reused = Uint8Array.of(0);
  const writes = ['a', 'b', 'c'].map((letter) => writer.write(reused.fill(letter.charCodeAt(0))));
  detached(reused);
  await t.resolves(run(Promise.all(writes).then(() => writer.close())));
});

t.test('beyond the limit of copies, a write is rejected alone if its buffer changes', async (t) => {
  const writer = client.writer({ bytesInFlightMax: 1 });
  const [full, empty, changed] = [Uint8Array.of(1, 2), Uint8Array.of(), Uint8Array.of(1)];
  const [backlog, mebibyte] = [new AbortController(), new Uint8Array(2 ** 20)];
  void writer.write('first');
  for (let i = 0; i < 16; i += 1)
    writer.write(mebibyte, { signal: backlog.signal }).catch(() => {});
  const writes = ['before', full, empty, changed, 'after'].map((data) =>
    writer.write(data).then(({ durable }) => durable),
  );
  detached(full);
  detached(empty);
  changed.fill(2);
  backlog.abort();
  t.match(await run(Promise.allSettled(writes)), [
    { status: 'fulfilled' },
    { reason: rejection },
    { reason: rejection },
    { reason: rejection },
    { status: 'fulfilled' },
  ]);
  await t.rejects(run(writer.close()), { code: 'CANCELLED' });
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
  t.same(stored, ['a', 'b', 'c', 'first', 'before', 'after', '']);
});
