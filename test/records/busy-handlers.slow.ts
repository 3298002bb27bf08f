/** A process that yields to the event loop only three times per lease keeps its jobs and locks, as on Redis. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { StreamsProcesses } from '../streams/streams-processes.js';

const main = fileURLToPath(new URL('slicing-main.js', import.meta.url));

t.jobs = 4;
for (const yielding of ['immediate', 'timer']) {
  for (const isClient of [false, true]) {
    t.test(`${isClient ? 'a client' : 'embedded'}, yielding by ${yielding}`, async (t) => {
      const options = isClient
        ? { cluster: (await StreamsProcesses.start(t, 1)).addresses }
        : { temporary: true };
      const args = [main, yielding, JSON.stringify(options)];
      const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 60_000 });
      t.same(JSON.parse(stdout), {
        events: ['started', 'started', 'completed', 'completed'],
        hasLock: true,
      });
    });
  }
}
