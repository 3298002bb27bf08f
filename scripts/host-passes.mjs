// Which host tests have passed with their paths as they are now. The record, test/host-passes.txt, holds a digest of the
// content of each test's paths, so it depends on no commit, and an entry says nothing about another test.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hostTests, selects, testsOfLastCommit } from './host-tests.mjs';

export const passesFile = 'test/host-passes.txt';

const heading = `# Written by \`npm run test:slow -- --hosts\`; do not edit. See docs/internals/testing.md.
# TEST  DIGEST OF ITS PATHS AND THE PACKAGE'S VERSION  SECONDS`;

/** The recorded seconds of the stale tests that the gate runs. They run beside other tests, and add about a third of that to its 45 minutes. */
export const budgetSeconds = 300;

/** @typedef {{ digest: string, seconds: number }} Pass */

/** @type {(root: string, ...args: string[]) => string[]} */
function gitPaths(root, ...args) {
  const options = { cwd: root, encoding: /** @type {const} */ ('utf8'), maxBuffer: 2 ** 26 };
  return execFileSync('git', [...args, '-z'], options)
    .split('\0')
    .filter(Boolean);
}

/**
 * By host test, for the working tree. Git only says which files are ignored.
 *
 * @type {(root: string) => Map<string, string>}
 */
export function digestsOf(root) {
  const listed = gitPaths(root, 'ls-files', '--cached', '--others', '--exclude-standard');
  const paths = [...new Set(listed)].filter((path) => existsSync(join(root, path))).toSorted();
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const digestOf = (name) => {
    const hash = createHash('sha256').update(`${version}\0`);
    for (const path of paths.filter((each) => selects(each, name))) {
      const content = readFileSync(join(root, path));
      hash.update(`${path}\0${content.length}\0`).update(content);
    }
    return hash.digest('hex').slice(0, 32);
  };
  return new Map(Object.keys(hostTests).map((name) => [name, digestOf(name)]));
}

/**
 * Throws on a line that it cannot read, such as the marker of a merge conflict.
 *
 * @type {(root: string) => Map<string, Pass>}
 */
function readPasses(root) {
  const lines = readFileSync(join(root, passesFile), 'utf8').split('\n');
  const entries = lines.flatMap((line, index) => {
    if (line.trim() === '' || line.startsWith('#')) return [];
    const [, name, digest, seconds] = /^(\S+) +([\da-f]{32}) +(\d+)\s*$/.exec(line) ?? [];
    if (name !== undefined) return [[name, { digest, seconds: Number(seconds) }]];
    throw new Error(`${passesFile}:${index + 1}: expected 'TEST DIGEST SECONDS'; delete the line`);
  });
  return new Map(entries);
}

/**
 * The tests that have not passed on this tree, with the duration of their last pass, if any.
 *
 * @type {(root: string) => { name: string, seconds: number | undefined }[]}
 */
export function staleTests(root) {
  const passes = readPasses(root);
  return [...digestsOf(root)]
    .filter(([name, digest]) => passes.get(name)?.digest !== digest)
    .map(([name]) => ({ name, seconds: passes.get(name)?.seconds }));
}

/**
 * Why the gate cannot run these tests, or undefined if they fit into its budget.
 *
 * @type {(stale: ReturnType<typeof staleTests>) => string | undefined}
 */
export function excessOf(stale) {
  if (stale.reduce((sum, { seconds = Infinity }) => sum + seconds, 0) <= budgetSeconds)
    return undefined;
  return [
    `These host tests have not passed on this tree, and do not fit into the ${budgetSeconds} s that the gate has for them:`,
    ...stale.map(
      ({ name, seconds }) =>
        `  ${name}: ${seconds === undefined ? 'never recorded' : `${seconds} s`}`,
    ),
    `Commit your changes, run '.ci/run --hosts', and commit ${passesFile}.`,
    "If their programs are installed, 'npm run test:slow -- --hosts' does the same.",
  ].join('\n');
}

/**
 * Returns the reason if the pass says nothing about the tree, and is not recorded. `pass` has the digest from before the run.
 *
 * @type {(root: string, name: string, pass: Pass) => string | undefined}
 */
export function recordPass(root, name, pass) {
  if (digestsOf(root).get(name) !== pass.digest) return 'its paths changed while it ran';
  if (testsOfLastCommit.includes(name)) {
    const changed = gitPaths(root, 'status', '--porcelain', '--no-renames', '--untracked-files=all')
      .map((line) => line.slice('XY '.length))
      .find((path) => path === 'package.json' || selects(path, name));
    if (changed !== undefined) return `it installs the last commit; commit ${changed} first`;
  }
  const passes = readPasses(root).set(name, pass);
  const lines = Object.keys(hostTests).flatMap((each) => {
    const { digest, seconds } = passes.get(each) ?? {};
    return digest === undefined ? [] : `${each} ${digest} ${seconds}`;
  });
  writeFileSync(join(root, passesFile), `${[heading, ...lines].join('\n')}\n`);
  return undefined;
}
