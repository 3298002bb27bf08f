/** Watches the prefixes that its parent names (watches.ts). A value is the monotonic time of its write. Argument: DIRECTORY */
import { setTimeout as sleep } from 'node:timers/promises';
import { open } from '../../index.js';

const { keys } = await open({ directory: process.argv[2] ?? '' });
const delays: number[] = [];
let watches = new AbortController();

async function watch(prefix: string, signal: AbortSignal): Promise<void> {
  for await (const { value = 0 } of keys.watch<number>(prefix, { signal }))
    delays.push(Number(process.hrtime.bigint()) / 1e6 - value);
}

async function answer(request: { prefixes: string[] } | 'delays'): Promise<void> {
  if (request !== 'delays') {
    watches.abort();
    watches = new AbortController();
    for (const prefix of request.prefixes) void watch(prefix, watches.signal);
    await sleep(500);
  }
  process.send?.(delays.splice(0));
}

process.on('message', (request: Parameters<typeof answer>[0]) => void answer(request));
process.once('disconnect', () => process.exit());
process.send?.('open');
