// Which files a build reads, and whether dist/ was built from them. It needs neither git nor an installed package.
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Other files, such as those of a data directory that an example has left, do not affect a build. */
const sourceName = /\.([cm]?[jt]s|tsx|proto|css|html|svg)$|^(package|tsconfig)\.json$/;

/** The console serves these pages. */
const runbooks = 'docs/operations';

const recordPath = join('dist', 'sources.txt');

/**
 * One line per source file, with its size and the time of its last change.
 *
 * @param {string} root
 */
export function listSources(root) {
  /** @type {{ include: string[], exclude: string[] }} */
  const { include, exclude } = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8'));
  // Whole top-level directories, because they may contain further projects, such as console/web.
  const compiled = new Set(include.map((path) => path.replace(/\/.*/, '')));
  /** @type {(path: string, pattern: RegExp) => string[]} */
  const linesOf = (path, pattern) => {
    const name = path.replace(/.*\//, '');
    if (exclude.includes(path) || name === 'node_modules' || name.startsWith('.')) return [];
    const stat = statSync(join(root, path), { throwIfNoEntry: false });
    if (stat === undefined) return [];
    if (!stat.isDirectory())
      return pattern.test(name) ? [`${path} ${stat.size} ${stat.mtimeMs}`] : [];
    return readdirSync(join(root, path)).flatMap((inside) => linesOf(`${path}/${inside}`, pattern));
  };
  const code = [...compiled, 'scripts', 'package.json', 'tsconfig.json'];
  return [...code.flatMap((path) => linesOf(path, sourceName)), ...linesOf(runbooks, /\.md$/)]
    .toSorted()
    .join('\n');
}

/**
 * The last step of a build, so that a failed one is not taken for done.
 *
 * @param {string} root
 * @param {string} sources
 */
export function recordBuild(root, sources) {
  writeFileSync(join(root, recordPath), sources);
}

/** @param {string} root */
export function isBuilt(root) {
  const path = join(root, recordPath);
  return existsSync(path) && readFileSync(path, 'utf8') === listSources(root);
}
