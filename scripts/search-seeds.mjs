// `npm run search -- MINUTES [FILES AND FOLDERS]`: repeats the randomized tests at full size, with a new seed for each round.
// It stops at the first round that fails, whose seeds are added to test/failed-seeds.txt, and starts no round after MINUTES.
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { refuse } from './test-arguments.mjs';

const [minutes = '', ...paths] = process.argv.slice(2);
if (!/^\d{1,5}$/.test(minutes)) refuse('usage: npm run search -- MINUTES [FILES AND FOLDERS]');

const runner = fileURLToPath(new URL('test-slow.mjs', import.meta.url));
const endMs = performance.now() + Number(minutes) * 60_000;
const env = { ...process.env, LOGLOG_SEED: '' };
do {
  const args = [runner, '--seeded', '--record', ...paths];
  process.exitCode = spawnSync(process.execPath, args, { env, stdio: 'inherit' }).status ?? 1;
} while (process.exitCode === 0 && performance.now() < endMs);
