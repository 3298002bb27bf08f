/** A process that opens and closes a directory again and again. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import t from 'tap';
import { temporaryDirectory } from '../support/temporary.js';

const program = fileURLToPath(new URL('reopening-main.js', import.meta.url));
const skip = process.platform !== 'linux' && 'it counts threads in /proc';

t.test('the number of threads stays level', { skip }, async (t) => {
  const args = [program, await temporaryDirectory(t)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  const counts = JSON.parse(stdout) as number[];
  // The first round may end before a compaction, and a thread may still be exiting when it is counted.
  t.ok(
    Math.min(...counts.slice(2)) <= Math.max(...counts.slice(0, 2)),
    `threads: ${counts.join()}`,
  );
});
