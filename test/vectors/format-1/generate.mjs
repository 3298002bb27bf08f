// Writes the fixtures in this directory with a built checkout of commit 9c74c51:
//   node generate.mjs CHECKOUT
import { rm, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const { Node } = await import(resolve(process.argv[2] ?? '.', 'dist/index.js'));
/** @param {string[]} names */
const here = (...names) => join(import.meta.dirname, ...names);
const segmentBytesMax = 65_536;

/**
 * Records what that release reads back, with the end of each entry's batch.
 * @param {string} name
 * @param {import('../../../index.js').Client} client
 * @param {{ end: number }[]} appended
 */
async function record(name, client, appended) {
  const rows = [];
  for await (const { offset, time, data } of client.read()) {
    const end = appended.find((batch) => batch.end > offset)?.end;
    const start = data.toString('hex', 0, 16);
    rows.push(JSON.stringify({ offset, end, timeMs: time.getTime(), bytes: data.length, start }));
  }
  await writeFile(here(`${name}.json`), `[\n${rows.join(',\n')}\n]\n`);
  await client.close();
}

/** Two segments, two terms, a writer and a fencing token. */
async function single() {
  const options = { id: 'n1', directory: here('single'), createIfEmpty: 'example', segmentBytesMax };
  let node = await Node.start(options);
  let client = node.client();
  const appended = [await client.append(['one', '', Buffer.of(0, 255, 10)])];
  appended.push(await client.append('a'.repeat(3000)));
  await client.fence('lease');
  await client.close();
  await node.stop();
  node = await Node.start(options);
  client = node.client();
  appended.push(await client.append('b'.repeat(62_000)));
  appended.push(await (await client.writer().write('written')).durable);
  appended.push(await client.append('c'.repeat(2000)));
  await record('single', client, appended);
  await node.stop();
}

/** n2 has had its disk replaced, and n3 lacks the last entry. */
async function cluster() {
  const peers = { n1: '127.0.0.1:9411', n2: '127.0.0.1:9421', n3: '127.0.0.1:9431' };
  /** @param {string} id */
  const start = (id, more = {}) =>
    Node.start({ id, directory: here('cluster', id), listen: '127.0.0.1:0', peers, ...more });
  const [n1, replaced, n3] = await Promise.all(
    Object.keys(peers).map((id) => start(id, { newCluster: 'orders', segmentBytesMax })),
  );
  const client = n1.client();
  const appended = [await client.append('first')];
  await replaced.stop();
  await rm(here('cluster', 'n2'), { recursive: true });
  const n2 = await start('n2');
  while (!(await n2.status()).admitted) await sleep(50);
  appended.push(await client.append('second'));
  await n3.stop();
  appended.push(await client.append('third'));
  await record('cluster', client, appended);
  await Promise.all([n1.stop(), n2.stop()]);
}

for (const name of ['single', 'cluster']) await rm(here(name), { recursive: true, force: true });
await single();
await cluster();
