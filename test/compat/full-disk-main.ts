/**
 * Opens a copy of a directory on a volume without free space, frees as much as the warning asks for, and writes a key.
 * It needs a mount namespace. DIRECTORY-waiting is its state while the disk was full. The directory then holds the result, and standard output what happened, as JSON.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, rmSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { until } from '../support/host-process.js';

const [original = '', segmentBytesMax = ''] = process.argv.slice(2);
const volume = `${original}-volume`;
const [directory, filler] = [join(volume, 'data'), join(volume, 'filler')];
mkdirSync(volume);
execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=96m', 'full', volume]);
const isFiller = (path: string): boolean => /\/(ballast|reserve)$/.test(path);
cpSync(original, directory, { recursive: true, filter: (path) => !isFiller(path) });
execFileSync('sh', ['-c', 'cat /dev/zero >"$0" 2>/dev/null; true', filler]);

const warnings: string[] = [];
const warn = (fields: object): void => void warnings.push(JSON.stringify(fields));
const opening = open({
  directory,
  segmentBytesMax: Number(segmentBytesMax),
  logger: { ...quiet, warn },
});
const advice = /needs at least ([\d.]+) MiB of free space/;
const [, neededMiB] = await until('the advice', () => advice.exec(warnings.join()));
// The node is waiting, so a copy is what a kill would leave.
cpSync(directory, `${original}-waiting`, {
  recursive: true,
  filter: (path) => !statSync(path).isSocket(),
});
truncateSync(filler, statSync(filler).size - Math.ceil(Number(neededMiB) * 2 ** 20));
const loglog = await opening;
await until('a write', () => loglog.keys.set('after', 'the full disk'));
const value = (await loglog.keys.get('after'))?.value;
await loglog.close();

rmSync(original, { recursive: true });
cpSync(directory, original, { recursive: true });
console.log(JSON.stringify({ neededMiB: Number(neededMiB), value }));
