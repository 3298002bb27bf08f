/**
 * An application: `member.js CHECKOUT LOAD OPTIONS`. It embeds a member, unless the options name a cluster. It keeps its
 * `Counts` in the file `counts`. It exits if a write fails, except that a busy one counts the writes that time out.
 */
import { randomBytes } from 'node:crypto';
import { renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as LogLog from '../../index.js';
import { importFrom } from '../checkout.js';

/** Either writes per second, of small values, or the number of callers that write 1 kB each without a pause. */
export type Load = { readonly rate: number } | { readonly callers: number };

export interface Counts {
  writes: number;
  timeouts: number;
}

/** More than the caches hold. */
const busyKeys = 100_000;
const busyStreams = 100;

const [checkout = '', loadText = '', settings = ''] = process.argv.slice(2);
const load = JSON.parse(loadText) as Load;
const options = JSON.parse(settings) as LogLog.OpenOptions;
const { open } = (await importFrom(checkout, '@loglog/loglog')) as typeof LogLog;
const { client, keys, streams } = await open(options);

const path = `events/${options.id ?? 'client'}`;
let count = 0;
const counts: Counts = { writes: 0, timeouts: 0 };

async function follow(): Promise<void> {
  for await (const _ of client.read({ follow: true }));
}

function create(name: string): Promise<unknown> {
  return streams.create(name, { contentType: 'application/json' });
}

async function writeAt(rate: number): Promise<void> {
  await create(path);
  const startMs = performance.now();
  for (;;) {
    count += 1;
    const event = { count, text: 'x'.repeat(50 + (count % 400)) };
    if (count % 4 === 0) await keys.set(`session/${count % 500}`, event, { ttlMs: 60_000 });
    else if (count % 4 === 1) await streams.append(path, event);
    else await client.append(JSON.stringify(event));
    counts.writes += 1;
    await sleep(Math.max(0, startMs + (1000 * count) / rate - performance.now()));
  }
}

async function writeWithoutPause(): Promise<void> {
  for (;;) {
    count += 1;
    const event = { count, text: randomBytes(750).toString('base64') };
    try {
      if (count % 3 === 0) await keys.set(`session/${count % busyKeys}`, event);
      else if (count % 3 === 1) await streams.append(`${path}/${count % busyStreams}`, event);
      else await client.append(JSON.stringify(event));
      counts.writes += 1;
    } catch (error) {
      if (!['DEADLINE', 'UNAVAILABLE'].includes((error as LogLog.LogLogError).code)) throw error;
      counts.timeouts += 1;
    }
  }
}

setInterval(() => {
  writeFileSync('counts.new', JSON.stringify(counts));
  renameSync('counts.new', 'counts');
}, 1000);
void follow();
if ('rate' in load) await writeAt(load.rate);
else {
  await Promise.all(Array.from({ length: busyStreams }, (_, at) => create(`${path}/${at}`)));
  await Promise.all(Array.from({ length: load.callers }, writeWithoutPause));
}
