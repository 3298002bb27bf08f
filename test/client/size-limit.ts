import type { Test } from 'tap';
import type { Client } from '../../client/client.js';

/** For a client of an empty log whose proxy limits each request to 1 MiB. */
export async function checkSizeLimit(t: Test, client: Client): Promise<void> {
  const texts = Array.from({ length: 3000 }, (_, i) => String(i).padEnd(1000));
  await Promise.all(texts.map((text) => client.append(text)));
  const large = Buffer.alloc(2_000_000);
  const error = { code: 'BATCH_TOO_LARGE', message: /of 2000\d+ bytes .* proxy's size limit/ };
  await Promise.all([t.rejects(client.append(large), error), client.append('later')]);
  await t.rejects(client.append(large, { key: 'large' }), { ...error, outcome: 'none' });
  const read: string[] = [];
  for await (const { data } of client.read()) read.push(String(data));
  t.ok(read.join() === [...texts, 'later'].join(), 'the others are stored once, in order');
  await t.resolves(Promise.all(texts.map((text) => client.append(text, { key: text.trim() }))));
}
