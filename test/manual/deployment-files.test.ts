/** Mistakes in the manual and in deploy/ that would harm a user who copies them. */
import t from 'tap';
import { filesBelow, readText } from '../project/repository.js';
import { sourceFiles } from '../project/imports.js';
import { statefulSetPods } from './runbooks/container-specs.js';

t.test('nothing runs `npx loglog`, which can download an unrelated package', async (t) => {
  const pages = ['docs', 'examples'].flatMap((directory) => filesBelow(directory, '.md'));
  const texts = ['README.md', ...pages, ...filesBelow('deploy', ''), ...sourceFiles()];
  const command = /\b(npx|bunx|dlx|npm exec)( -\S+)* loglog\b/;
  t.same(
    texts.filter((path) => command.test(readText(path))),
    [],
  );
});

for (const file of ['kubernetes.yaml', 'kubernetes-app.yaml'])
  t.test(`${file} has fully qualified names, and no rolling update`, async (t) => {
    for (const { variables } of statefulSetPods(file, '')) {
      const hosts =
        Object.values(variables)
          .join()
          .match(/\w+-\d\.[\w.$()]+/g) ?? [];
      t.ok(hosts.length >= 3);
      t.same(
        hosts.filter((host) => !host.endsWith('.default.svc.cluster.local')),
        [],
      );
    }
    t.match(readText(`deploy/${file}`), /^ {2}updateStrategy: \{ type: OnDelete \}$/m);
  });

t.test('the secret of compose.yaml stays out of Git, the image and the package', async (t) => {
  const text = readText('deploy/compose.yaml');
  t.match(text, />> deploy\/\.env\b[^]*\$\{LOGLOG_SECRET:\?.* deploy\/\.env\}/);
  t.match(readText('.gitignore'), /^\.env$/m);
  t.match(readText('deploy/Dockerfile.dockerignore'), /^\*\*\/\.env$/m);
  t.match(readText('package.json'), '"!deploy/.env"');
});
