/** The log remembers a limited number of names and keys. It rejects more, and does not forget too early. */
import type { Test } from 'tap';
import t from 'tap';
import type { BatchHeader } from '../../../proto/batch.js';
import { digestOf, noKey, noProducer } from '../../../proto/batch.js';
import { keyMsMin, keysMax, producerNameMsMin, producerNamesMax } from '../../../proto/limits.js';
import { asFields } from '../../../server/disk/json-file.js';
import { AppendKeys, keyHashOf } from '../../../server/log/append-keys.js';
import { loadCheckpoint, saveCheckpoint } from '../../../server/log/checkpoint.js';
import { producerIdOf, Producers } from '../../../server/log/producers.js';
import { directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';

const digest = digestOf(Buffer.from('x'));

function header(fields: Partial<BatchHeader>): BatchHeader {
  const sums = { bodyBytes: 5, entryCount: 1, bodyChecksum: 0, digest, chain: '' };
  const unproduced = { producer: noProducer, epoch: 0, sequence: 1, key: noKey };
  return { kind: 'data', offset: 0, term: 1, timeMs: 0, ...unproduced, ...sums, ...fields };
}

/** A cluster of one whose checkpoint says that so much was written before, at this moment. */
async function started(t: Test, tablesAt: (timeMs: number) => Record<string, unknown>) {
  const cluster = await SimulatedCluster.start({ size: 1 });
  t.teardown(() => cluster.close());
  const { clock } = cluster;
  const node = cluster.node('n1');
  await cluster.settled();
  await clock.run(node.stop());
  const saved = await clock.run(loadCheckpoint(node.disk, directory));
  if (saved === undefined) throw new Error('a node that stops writes a checkpoint');
  const state = { ...asFields(saved.value, 'the state'), ...tablesAt(clock.wallMs()) };
  await clock.run(saveCheckpoint(node.disk, directory, saved.offset, state));
  await clock.run(node.start());
  await cluster.leader();
  return { clock, node, client: cluster.client(), other: cluster.client() };
}

t.test('an idle name stays known, however many others are opened', async (t) => {
  const { clock, node, client, other } = await started(t, (timeMs) => {
    const producers = new Producers();
    for (let n = 1; n < producerNamesMax; n += 1) {
      const producer = producerIdOf({ producer: `name ${n}`, session: 1 });
      producers.apply(header({ kind: 'open', producer, timeMs }));
    }
    return { producers: producers.toJson() };
  });
  const billing = client.writer({ producer: 'billing-1' });
  const append = async (text: string) => {
    const { durable } = await billing.write(text);
    await durable;
  };
  await clock.run(append('17'));

  const full = { code: 'RESOURCE_EXHAUSTED', outcome: 'none', retry: 'no', limit: 32_768 };
  await t.rejects(clock.run(other.writer({ producer: 'one too many' }).last()), full);
  await clock.run(other.append('a client without a name'));
  await clock.run(other.writer({ producer: 'name 7' }).last());

  await clock.run(append('18'));
  const next = other.writer({ producer: 'billing-1' });
  t.equal((await clock.run(next.last()))?.data.toString(), '18');

  node.clock.jump(producerNameMsMin);
  t.equal(await clock.run(other.writer({ producer: 'one too many' }).last()), undefined);
});

/** As many keys as the log remembers, but for one. */
function manyKeys(timeMs: number) {
  const keys = new AppendKeys();
  for (let n = 1; n < keysMax; n += 1) keys.apply(header({ key: keyHashOf(`key ${n}`), timeMs }));
  return { keys: keys.toJson() };
}

t.test('a key is remembered for two minutes, and others wait', async (t) => {
  const { clock, client } = await started(t, manyKeys);
  const first = await clock.run(client.append('x', { key: 'order-17/paid' }));
  const full = { code: 'DEADLINE', outcome: 'none', message: /262144 keys/ };
  await t.rejects(clock.run(client.append('x', { key: 'one too many' })), full);
  await clock.run(client.append('without a key'));
  const again = await clock.run(client.append('x', { key: 'order-17/paid' }));
  t.same(again, { ...first, existing: true });

  const waiting = client.append('x', { key: 'one too many', timeoutMs: keyMsMin });
  t.match(await clock.run(waiting), { existing: false });
});

t.test('a node alone accepts keys after its clock was a year ahead', async (t) => {
  const yearMs = 365 * 24 * 60 * 60 * 1000;
  const { clock, node, client } = await started(t, (timeMs) => manyKeys(timeMs + yearMs));
  node.clock.jump(yearMs);
  await clock.run(client.append('x', { key: 'the last one' }));
  node.clock.jump(-yearMs);
  await clock.run(client.append('x', { key: 'one more' }));
});
