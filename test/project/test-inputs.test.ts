/** Which changes make `.ci/run` repeat a file that has passed. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { repositoryRoot } from './repository.js';

const script = pathToFileURL(join(repositoryRoot, 'scripts', 'test-inputs.mjs'));
const { TestInputs } = await import(script.href);

const tests = { a: 'cli/a', b: 'embed/b', pack: 'project/pack' };

t.test('a change repeats the files that can depend on it, and no others', async (t) => {
  const root = t.testdir({
    '.gitignore': 'ignored',
    'CHANGELOG.md': '',
    docs: { 'README.md': '' },
    cli: { 'main.ts': '' },
    test: {
      cli: {
        'a.slow.ts': `import '../support/shell.js'; import '../../cli/main.js';`,
        'computed-main.ts': '',
      },
      embed: {
        'b.slow.ts': `fork(new URL('main.js', import.meta.url)); read('docs/README.md');`,
        'main.ts': '',
      },
      project: { 'pack.slow.ts': '' },
      support: { 'shell.ts': 'run(`${root}/dist/test/support/child.js`);', 'child.ts': '' },
      vectors: {},
    },
  });
  execFileSync('git', ['init', '--quiet'], { cwd: root });
  const digests = () => {
    const inputs = new TestInputs(root);
    return Object.values(tests).map((name) => inputs.digestOf(`test/${name}.slow.ts`, 'seed'));
  };
  const repeatedAfter = (change: () => void) => {
    const before = digests();
    change();
    const after = digests();
    return Object.keys(tests).filter((_, index) => after[index] !== before[index]);
  };
  for (const [path, ...repeated] of [
    ['ignored'],
    ['test/failed-seeds.txt'],
    ['test/retried-files.txt'],
    ['CHANGELOG.md', 'pack'],
    ['test/cli/new.slow.ts', 'pack'],
    ['test/cli/a.slow.ts', 'a', 'pack'],
    ['test/support/child.ts', 'a', 'pack'],
    ['test/embed/main.ts', 'b', 'pack'],
    ['docs/README.md', 'b', 'pack'],
    ['test/cli/computed-main.ts', 'a', 'b', 'pack'],
    ['test/vectors/new.json', 'a', 'b', 'pack'],
    ['cli/main.ts', 'a', 'b', 'pack'],
  ] as const)
    t.same(
      repeatedAfter(() => appendFileSync(join(root, path), '\n')),
      repeated,
      path,
    );
  execFileSync('git', ['add', '--all'], { cwd: root });
  t.same(
    repeatedAfter(() => rmSync(join(root, 'cli/main.ts'))),
    ['a', 'b', 'pack'],
    'a deletion',
  );
});
