/**
 * Opens the directory in its argument, and occupies every thread of libuv's pool by opening a FIFO for reading. Prints a
 * line, and ends when its standard input does.
 */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { openSync } from 'node:fs';
import { open as openFile } from 'node:fs/promises';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';

const [, , directory = ''] = process.argv;
const loglog = await open({
  directory,
  segmentBytesMax: 2 ** 18,
  handleSignals: false,
  logger: quiet,
});
await loglog.keys.set('loaded', true);
await loglog.streams.create('events', { contentType: 'text/plain' });

const fifo = `${directory}.fifo`;
execFileSync('mkfifo', [fifo]);
let isBusy = true;
const readers = Array.from({ length: 4 }, () => openFile(fifo).finally(() => (isBusy = false)));
console.log('busy');

await once(process.stdin.resume(), 'end');
process.exitCode = isBusy ? 0 : 1;
openSync(fifo, 'w');
for (const reader of await Promise.all(readers)) await reader.close();
await loglog.close();
