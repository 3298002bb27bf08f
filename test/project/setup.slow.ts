/** `npm run setup` in a small copy of the repository, without git, whose build only counts how often it has run. */
import { spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t from 'tap';
import { temporaryDirectory } from '../support/temporary.js';
import { repositoryRoot } from './repository.js';

const build = `
import { appendFileSync, mkdirSync } from 'node:fs';
import { listSources, recordBuild } from './sources.mjs';
appendFileSync('builds', '+');
mkdirSync('dist', { recursive: true });
recordBuild('.', listSources('.'));
`;

t.test('setup builds after any change of a source, and only then', async (t) => {
  const root = await temporaryDirectory(t);
  const write = (path: string, text = '// changed\n'): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    appendFileSync(join(root, path), text);
  };
  const builds = (): boolean => {
    rmSync(join(root, 'builds'));
    write('builds', '');
    const { status, stderr } = spawnSync(process.execPath, ['scripts/setup.mjs'], { cwd: root });
    if (status !== 0) throw new Error(stderr.toString());
    return readFileSync(join(root, 'builds'), 'utf8') === '+';
  };
  for (const path of ['package.json', 'tsconfig.json', 'scripts'])
    cpSync(join(repositoryRoot, path), join(root, path), { recursive: true });
  rmSync(join(root, 'scripts/build.mjs'));
  write('scripts/build.mjs', build);
  write('builds', '');
  write('examples/chat/server.js');
  t.ok(builds(), 'a new clone');
  t.notOk(builds(), 'no change');

  const compiled = readdirSync(join(repositoryRoot, 'dist'), { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && entry.name !== 'bundle')
    .map(({ name }) => `${name}/part/file.ts`);
  const others = [
    'index.ts',
    'console/web/app.css',
    'proto/a.proto',
    'docs/operations/upgrades.md',
  ];
  t.ok(compiled.includes('records/part/file.ts'));
  for (const path of [...compiled, ...others]) {
    write(path);
    t.ok(builds(), `a new ${path}`);
  }
  write('records/part/file.ts');
  t.ok(builds(), 'a changed file');
  rmSync(join(root, 'records/part/file.ts'));
  t.ok(builds(), 'a deleted file');

  write('loglog-data/identity');
  write('examples/chat/app-data/log/0000000000000000.segment');
  write('examples/chat/node_modules/ws/index.js');
  write('examples/nestjs/dist/main.js');
  write('.tap/plugins/index.js');
  write('test/.tap/processinfo/a.json');
  t.notOk(builds(), 'data directories, packages and test results');
});
