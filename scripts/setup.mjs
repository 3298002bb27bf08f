// Makes a fresh clone ready to run: installs what is missing and builds what is stale.
import { spawnSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import zlib from 'node:zlib';
import { isBuilt } from './sources.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** Milliseconds since 1970; 0 for what does not exist. */
function changedMs(path) {
  return statSync(join(root, path), { throwIfNoEntry: false })?.mtimeMs ?? 0;
}

function fail(message) {
  console.error(message);
  process.exit(1);
}

/** By what the oldest of them lack, so that nothing has to be installed to compare versions. */
function checkNode() {
  if ('crc32' in zlib) return;
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  fail(`LogLog needs Node.js ${engines.node}; this is ${process.versions.node}.`);
}

function install() {
  console.error('Installing packages (npm ci) ...');
  const npm = spawnSync('npm', ['ci', '--include=dev'], {
    cwd: root,
    encoding: 'utf8',
    shell: process.platform === 'win32', // npm is a .cmd file there
  });
  if (npm.status !== 0) fail(`${npm.stdout ?? ''}${npm.stderr ?? npm.error}\nnpm ci failed.`);
}

function build() {
  console.error('Building ...');
  const built = spawnSync(process.execPath, [join(root, 'scripts', 'build.mjs')], {
    stdio: 'inherit',
  });
  if (built.status !== 0) process.exit(1);
}

checkNode();
if (process.argv.includes('--prepare')) {
  // npm also runs this after `npm ci --omit=dev`, which installs no compiler.
  if (changedMs(join('node_modules', 'typescript')) === 0 && process.env.npm_command !== 'pack')
    process.exit(0);
} else if (changedMs(join('node_modules', '.package-lock.json')) < changedMs('package-lock.json')) {
  // npm writes the first file last when it installs.
  install();
}
if (!isBuilt(root)) build();
