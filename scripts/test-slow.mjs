// Runs the slow tests (*.slow.ts), and every random test again with seeds that nobody has tried.
// LOGLOG_SEED=N npm run test:slow [-- FILE …] repeats a run, or some files of it.
// --rotation=N leaves out all groups of rotation.mjs but one, and --list only prints the files.
// --node-versions only prints the other releases of Node.js on which `.ci/run` repeats `npm test`.
import { randomInt } from 'node:crypto';
import { readFileSync, readdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { groups, isInRotation } from './rotation.mjs';
import { runTap } from './run-tap.mjs';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const seed = process.env.LOGLOG_SEED ?? String(randomInt(2 ** 31));
const timeoutSeconds = 900;

function isRandom(file) {
  return readFileSync(join(root, file), 'utf8').includes("/harness/seeds.js'");
}

function slowTests() {
  return readdirSync(join(root, 'dist', 'test'), { recursive: true })
    .map((name) => join('dist', 'test', name))
    .filter((file) => file.endsWith('.slow.js') || (file.endsWith('.test.js') && isRandom(file)));
}

function parseRotation(option) {
  const text = option.slice('--rotation='.length);
  if (!/^\d+$/.test(text)) {
    console.error(`--rotation=N needs a whole number, got '${text}'`);
    process.exit(2);
  }
  return Number(text) % groups.length;
}

/** Reports what is left out, so that a partial run does not look complete. */
function rotate(files, rotation) {
  console.log(`# Rotation ${rotation} of 0 to ${groups.length - 1}; '.ci/run --all' runs them all`);
  for (const other of groups.keys()) {
    const left = files.filter((file) => isInRotation(file, other) && !isInRotation(file, rotation));
    if (left.length === 0) continue;
    const names = left.map((file) => relative(join('dist', 'test'), file)).join(' ');
    if (!isListing) console.log(`# Left out; '.ci/run --rotation ${other}' runs them: ${names}`);
  }
  return files.filter((file) => isInRotation(file, rotation));
}

const args = process.argv.slice(2);
const isListing = args.includes('--list');
const rotation = args.find((each) => each.startsWith('--rotation'));
if (args.includes('--node-versions')) {
  const selected = rotation === undefined ? groups : [groups[parseRotation(rotation)]];
  console.log(selected.flatMap(({ node }) => node ?? []).join('\n'));
  process.exit(0);
}
const options = args.filter((each) => each.startsWith('-') && each !== rotation);
const given = args.filter((each) => !each.startsWith('-'));
const all = given.length > 0 ? given : slowTests();
const files = rotation === undefined ? all : rotate(all, parseRotation(rotation));
if (isListing || files.length === 0) {
  console.log(files.join('\n'));
} else {
  const selection = rotation === undefined ? '' : ` -- ${rotation}`;
  console.log(`# To repeat this run: LOGLOG_SEED=${seed} npm run test:slow${selection}`);
  runTap([`--timeout=${timeoutSeconds}`, ...options, ...files], { LOGLOG_SEED: seed });
}
