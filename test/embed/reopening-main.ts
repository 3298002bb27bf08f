/** reopening-main.js DIRECTORY: opens and closes it repeatedly, and prints the number of threads after each round. */
import { randomBytes } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { open } from '../../index.js';

const [directory = ''] = process.argv.slice(2);
const counts: number[] = [];
for (let round = 0; round < 4; round += 1) {
  const { keys, close } = await open({ directory });
  // Small values stay in LevelDB, which starts its thread when a second batch finds 4 MiB in the write-ahead log.
  const names = Array.from({ length: 2400 }, (_, i) => `key ${i}`);
  await Promise.all(names.map((name) => keys.set(name, randomBytes(3000))));
  await close();
  counts.push(readdirSync('/proc/self/task').length);
}
console.log(JSON.stringify(counts));
