/** An application with an embedded member: `member.js CHECKOUT WRITES_PER_SECOND OPTIONS`. It exits if a write fails. */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as LogLog from '../../index.js';
import { importFrom } from '../checkout.js';

const [checkout = '', rate = '', settings = ''] = process.argv.slice(2);
const options = JSON.parse(settings) as LogLog.OpenOptions;
const { open } = (await importFrom(checkout, '@loglog/loglog')) as typeof LogLog;
const { client, keys, streams } = await open(options);

const path = `events/${options.id}`;
await streams.create(path, { contentType: 'application/json' });

async function follow(): Promise<void> {
  for await (const _ of client.read({ follow: true }));
}

function write(count: number): Promise<unknown> {
  const event = { count, text: 'x'.repeat(50 + (count % 400)) };
  if (count % 4 === 0) return keys.set(`session/${count % 500}`, event, { ttlMs: 60_000 });
  if (count % 4 === 1) return streams.append(path, event);
  return client.append(JSON.stringify(event));
}

void follow();
const startMs = performance.now();
for (let count = 1; ; count += 1) {
  await write(count);
  await sleep(Math.max(0, startMs + (1000 * count) / Number(rate) - performance.now()));
}
