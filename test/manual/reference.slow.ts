/** The examples of the API and command-line references print what their pages say. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Queue } from 'bullmq';
import t from 'tap';
import type { LogLog } from '../../index.js';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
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

/** Masks the values that differ between runs, and the padding of tables, which depends on them. */
function comparable(output: string): string {
  return output
    .replace(/\b[0-9a-f]{64}\b/g, 'HEX')
    .replace(/\b\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME')
    .replace(/\b[\d.]+ (B|KiB)\b/g, 'SIZE')
    .replace(/\b[\d.]+ (ms|s|min)\b/g, 'DURATION')
    .replace(/\d+ bytes, \d+ batches, \d+ entries/g, 'TOTALS')
    .replace(/\b\d{3,}\b/g, 'OFFSET')
    .replace(/ +/g, ' ');
}

async function addJob(application: LogLog): Promise<void> {
  const queue = new Queue('emails', { connection: {} }, await createBackend(application));
  await queue.add('welcome', { to: 'ada@example.com' });
  await queue.close();
}

t.test('the command line', async (t) => {
  await using application = await open({ temporary: true, listen: '127.0.0.1:0' });
  const shell = await ManualShell.create(t, await temporaryDirectory(t));
  shell.prelude = `exec 2>&1; export LOGLOG_CLUSTER=${application.node?.address}`;
  const page = readText('docs/reference/command-line.md');
  const sessions = [...page.matchAll(/^```console\n([^`]*)```$/gm)].map(([, session]) => session);
  const steps = sessions.join('').split(/^\$ /m).slice(1);
  t.ok(steps.length > 0);
  for (const step of steps) {
    const [command = '', ...lines] = step.split('\n');
    // Added any earlier, the job's records would be in the output of `tail`.
    if (command === 'loglog jobs queues') await addJob(application);
    t.equal(comparable(await shell.run(command)), comparable(lines.join('\n')), command);
  }
});
