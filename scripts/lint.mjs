// Checks formatting (prettier), code (oxlint with types) and protocol (buf); says everything before it fails.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** @type {(name: string, ...args: string[]) => Promise<number | null>} */
async function run(name, ...args) {
  const directory = join(root, 'node_modules', name);
  const { bin } = JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'));
  const script = join(directory, typeof bin === 'string' ? bin : bin[basename(name)]);
  const child = spawn(process.execPath, [script, ...args], { cwd: root, stdio: 'inherit' });
  const [status] = await once(child, 'exit');
  return status;
}

// Prettier takes longest, and uses one core.
const statuses = await Promise.all([
  run('prettier', '--check', '.'),
  run('oxlint', '--type-aware'),
  run('@bufbuild/buf', 'lint'),
]);
process.exit(statuses.every((status) => status === 0) ? 0 : 1);
