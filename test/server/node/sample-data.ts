/** A data directory in which every kind of file and of batch occurs, and what a node has to find in it. */
import type { Test } from 'tap';
import type { NodeOptions } from '../../../index.js';
import { Node } from '../../../index.js';
import { collect, textsOf } from '../../client/helpers.js';

const options = { id: 'n1', clusterName: 'sample', segmentBytesMax: 64 * 1024 } as const;
const trimmedEntry = Buffer.alloc(20_000, 'to be trimmed');

/** Writes it with the version that runs. Keep a copy below `test/vectors` of each version that is released. */
export async function writeSample(directory: string): Promise<void> {
  const settings: NodeOptions = { ...options, directory };
  const first = await Node.start(settings);
  const client = first.client();
  for (let count = 0; count < 4; count += 1) await client.append(trimmedEntry);
  await client.append('once', { key: 'order-17' });
  await client.fence('lease-1');
  await client.cursor('billing').save((await client.end()).end);
  await client.trim((await client.end()).end);
  await client.close();
  await first.stop();

  const second = await Node.start(settings);
  const named = second.client();
  const writer = named.writer({ producer: 'orders' });
  await writer.write('from a named producer');
  await writer.close();
  await named.append(['two', 'in one batch'], { token: 'lease-1' });
  await named.close();
  await second.stop();
}

/** Starts a node on a copy of the sample, which it changes. */
export async function checkSample(t: Test, directory: string): Promise<void> {
  const node = await Node.start({ ...options, directory });
  const client = node.client();
  try {
    const { firstOffset } = await node.status();
    t.ok(firstOffset > 0, 'it was trimmed');
    const texts = textsOf(await collect(client.read({ from: 'start' })));
    t.same(texts.slice(-4), ['once', 'from a named producer', 'two', 'in one batch']);
    t.match(await client.append('once', { key: 'order-17' }), { existing: true });
    t.match(await client.cursors(), [{ name: 'billing', offset: Number }]);
    const last = await client.writer({ producer: 'orders' }).last();
    t.equal(last?.data.toString(), 'from a named producer');
    await t.rejects(client.append('late', { token: 'lease-0' }), { code: 'TOKEN_MISMATCH' });
    await client.append('and it goes on');
  } finally {
    await client.close();
    await node.stop();
  }
}
