/** One process of takeover.ts. It loads nothing but the package. Arguments: DIRECTORY idle|write */
import { setTimeout as sleep } from 'node:timers/promises';
import { open } from '../index.js';

const [directory = '', role] = process.argv.slice(2);
const { streams, locks, close } = await open({ directory });
let longestMs = 0;
let isWriting = role === 'write';

async function repeat(call: () => Promise<unknown>): Promise<void> {
  while (isWriting) {
    const beganMs = performance.now();
    await call();
    longestMs = Math.max(longestMs, performance.now() - beganMs);
    await sleep(5);
  }
}

const loops = [
  repeat(() => streams.append('load', 'x')),
  repeat(() => locks.request(`lock ${process.pid}`, () => undefined)),
];

async function obey(command: unknown): Promise<void> {
  if (command === 'report') {
    // It waits for a takeover that is still under way.
    await Promise.all([streams.inspect('load'), locks.request('report', () => undefined)]);
    await sleep(100);
    process.send?.({ longestMs, residentMib: process.memoryUsage.rss() / 2 ** 20 });
    longestMs = 0;
    return;
  }
  isWriting = false;
  await Promise.all(loops);
  await close();
  process.disconnect();
}

process.on('message', (command) => void obey(command));
process.send?.('open');
