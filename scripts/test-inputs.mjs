// Which files of the repository can change the result of a test. When in doubt, a file counts.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';

/** The test runner appends to these lists. */
const lists = new Set(['test/failed-seeds.txt', 'test/retried-files.txt']);

/** These tests pack, lint or run files of the whole repository. */
const usesEverything = /^test\/(project|mutants|third-party\/libraries)\//;

/** No test outside `usesEverything` reads these files. */
const report =
  /^(CHANGELOG\.md|CONTRIBUTING\.md|docs\/BENCHMARKS\.md|docs\/internals\/testing\.md|bench\/.*\.md|docs\/.*\.(png|svg))$/;

const page = /^(docs\/|README\.md$)/;

/** The console serves pages as its runbooks. */
const usesPages = /^test\/(console|manual)\//;

/** The path of a page in code. */
const namesPage = /^(?!\s*[*/]).*['`][\w./${}-]*(\.md\b|\bdocs\b)/m;

const modulePath = /['"`/ ]([\w./-]+)\.js\b/g;

/** @param {string} path */
const isTestCode = (path) => /^test\/.*\.ts$/.test(path);

/** @param {string} path */
const isTest = (path) => /^test\/.*\.(slow|test)\.ts$/.test(path);

export class TestInputs {
  /** @type {Map<string, string>} The digest of each file in the working tree, including uncommitted ones. */
  #digests = new Map();
  /** @type {Map<string, { modules: string[], namesPage: boolean }>} What each file of test code refers to. */
  #references = new Map();
  /** @type {Set<string>} The test code that some test reaches. Other code might be loaded by a computed name. */
  #reached;

  /** @param {string} root */
  constructor(root) {
    const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
    const paths = execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 26 })
      .split('\0')
      .filter((path) => statSync(join(root, path), { throwIfNoEntry: false })?.isFile())
      .filter((path) => !lists.has(path))
      .toSorted();
    const code = new Set(paths.filter(isTestCode));
    for (const path of paths) {
      const bytes = readFileSync(join(root, path));
      this.#digests.set(path, createHash('sha256').update(bytes).digest('hex'));
      if (isTestCode(path)) this.#references.set(path, referencesIn(path, bytes.toString(), code));
    }
    this.#reached = this.#reachedFrom(paths.filter(isTest));
  }

  /**
   * The product, the tooling, the test code that `test` names directly or indirectly, and the manual if that code names a page.
   *
   * @type {(test: string) => string[]}
   */
  filesOf(test) {
    const all = [...this.#digests.keys()];
    if (usesEverything.test(test)) return all;
    const own = this.#reachedFrom([test]);
    const readsPages =
      usesPages.test(test) || [...own].some((path) => this.#references.get(path)?.namesPage);
    return all.filter((path) => {
      if (isTestCode(path)) return own.has(path) || !this.#reached.has(path);
      return !report.test(path) && (readsPages || !page.test(path));
    });
  }

  /** @type {(test: string, parameters: unknown) => string} */
  digestOf(test, parameters) {
    const files = this.filesOf(test).map((path) => [path, this.#digests.get(path)]);
    return createHash('sha256')
      .update(JSON.stringify([parameters, files]))
      .digest('hex');
  }

  /** @type {(paths: string[]) => Set<string>} */
  #reachedFrom(paths) {
    const reached = new Set(paths);
    for (const path of reached)
      for (const module of this.#references.get(path)?.modules ?? []) reached.add(module);
    return reached;
  }
}

/**
 * Tests also start modules as programs, so any mention counts. A path that is not relative to its file refers to every module
 * that ends with it.
 *
 * @type {(path: string, text: string, code: Set<string>) => { modules: string[], namesPage: boolean }}
 */
function referencesIn(path, text, code) {
  const modules = Array.from(text.matchAll(modulePath)).flatMap(([, name]) => {
    const resolved = posix.join(posix.dirname(path), `${name}.ts`);
    if (code.has(resolved)) return resolved;
    if (name.startsWith('../') && !resolved.startsWith('test/')) return [];
    const ending = `/${name.replace(/^(.*\bdist\/|[./]+)/, '')}.ts`;
    return [...code].filter((each) => `/${each}`.endsWith(ending));
  });
  return { modules, namesPage: namesPage.test(text) };
}
