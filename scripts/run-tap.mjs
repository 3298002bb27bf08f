// Runs tests. Without files: those of `npm test`.
import { spawnSync } from 'node:child_process';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const plainTests = new URL('plain-tests.mjs', import.meta.url).href;

/** Ends this process with the status of the runner. */
export function runTap(args, env = {}) {
  // npm has put the programs of the packages on the path.
  const { status } = spawnSync('tap', args, {
    cwd: root,
    stdio: 'inherit',
    env: { ...process.env, ...env, NODE_OPTIONS: `--import=${plainTests}` },
    shell: process.platform === 'win32',
  });
  process.exit(status ?? 1);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  // These tests use no network. With extra CAs, every process parses all root certificates at startup.
  runTap(process.argv.slice(2), { NODE_EXTRA_CA_CERTS: undefined });
}
