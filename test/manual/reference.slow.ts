/** The examples of the API and command-line references print what their pages say. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { open } from '../../index.js';
import { filesBelow, readText } from '../project/repository.js';
import { runSnippet } from '../project/snippets.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { codeIn, ManualShell } from './runbooks/manual.js';

t.setTimeout(300_000);

const untilHandled = `
  while ((await streams.groups.list()).some((group) => group.scanning || group.pendingBytes > 0))
    await new Promise((resolve) => setTimeout(resolve, 20));`;

t.test('the API', async (t) => {
  const pages = filesBelow('docs/reference', '.md').filter((path) => /\/api\b/.test(path));
  const text = pages.map(readText).join('');
  const examples = [...text.matchAll(/^```js\n([^`]*)```\n\n```text\n([^`]*)```$/gm)];
  const [start = ''] = codeIn('api.md: API: the log', 1);
  t.equal(examples.length + 1, text.match(/^```js$/gm)?.length, 'each example has its output');

  const { address } = (await EmbeddedCluster.start(t, 1)).node('n1');
  const directory = t.testdir({});
  for (const [index, [, code = '']] of examples.entries()) {
    const end = `${code.includes('.consume(') ? untilHandled : ''}await close();`;
    const program = code.startsWith('import') ? code : `${start}${code}${end}`;
    await writeFile(
      join(directory, `${index}.mjs`),
      program.replace(/127\.0\.0\.1:7600[^']*/, address),
    );
  }
  const code = examples.map((_, index) => `await import('./${index}.mjs');\n`).join('');
  const { exitCode, stdout, stderr } = await runSnippet(
    { language: 'js', code },
    directory,
    150_000,
  );
  t.equal(exitCode, 0, 'exit code', { stderr });
  t.equal(stdout, examples.map(([, , output]) => output).join(''));
});

t.test('the command line', async (t) => {
  await using application = await open({ temporary: true, listen: '127.0.0.1:0' });
  const shell = await ManualShell.create(t, await temporaryDirectory(t));
  shell.prelude = `export LOGLOG_CLUSTER=${application.node?.address}`;
  const page = readText('docs/reference/command-line.md');
  const sessions = [...page.matchAll(/^```console\n([^`]*)```$/gm)].map(([, session]) => session);
  const withoutOffsets = (output: string): string => output.replace(/^\d+$/gm, 'OFFSET');
  const steps = sessions.join('').split(/^\$ /m).slice(1);
  t.ok(steps.length > 0);
  for (const step of steps) {
    const [command = '', ...lines] = step.split('\n');
    t.equal(withoutOffsets(await shell.run(command)), withoutOffsets(lines.join('\n')), command);
  }
});
