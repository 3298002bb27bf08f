/** The package as a stranger gets it: packed, installed into an empty folder, the examples in the documents run. */
import { build } from 'esbuild';
import { execFile } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from 'tap';
import { localHost } from '../../cli/serve/local-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { s3Variables } from '../support/seaweed.js';
import { installPacked } from '../support/installed-package.js';
import { atQuickSize } from '../support/sizes.js';
import { linksIn } from './markdown.js';
import { filesBelow, readText, repositoryRoot } from './repository.js';
import { runSnippet, snippetsIn } from './snippets.js';

const snippetTimeoutMs = 150_000;
const run = promisify(execFile);

t.test('the packed package installs, and the examples in the documents run with it', async (t) => {
  // The oldest release of BullMQ that the guide names.
  const { directory, packed } = await installPacked(
    t,
    'bullmq@6.2.0',
    'graphql-subscriptions@3.1.0',
    'graphql@16',
  );
  const paths = packed.files.map(({ path }) => path);
  for (const needed of [
    'LICENSE',
    'README.md',
    'dist/index.js',
    'dist/index.d.ts',
    'dist/cli/main.js',
    'dist/proto/loglog/v1/loglog.proto',
    'docs/internals/format.md',
  ]) {
    t.ok(paths.includes(needed), `${needed} is packed`);
  }
  const strays = paths.filter((path) =>
    /^(dist\/test|test|common|proto|server|client|machine|host|streams|records|testing|cli)\//.test(
      path,
    ),
  );
  t.same(strays, [], 'neither tests nor sources are');

  // Only the internals and the link for contributors may need a clone.
  const deadLinks = paths
    .filter((path) => path.endsWith('.md') && !path.startsWith('docs/internals/'))
    .flatMap((page) => linksIn(page).map(({ target }) => ({ page, target })))
    .filter(({ target }) => !paths.some((path) => `${path}/`.startsWith(join(target, '/'))));
  t.same(
    deadLinks,
    [{ page: 'README.md', target: 'CONTRIBUTING.md' }],
    'links stay in the package',
  );

  const pages = ['README.md', ...filesBelow('docs', '.md')];
  const snippets = pages.flatMap((page) =>
    snippetsIn(readText(page)).map((each) => ({ ...each, page })),
  );
  t.ok(snippets.length >= 6, 'the documents have examples that run');
  for (const { page, ...snippet } of snippets) {
    const result = await runSnippet(snippet, directory, snippetTimeoutMs);
    const name = `${page}, ${snippet.language}: ${snippet.code.split('\n', 1).join('')} ...`;
    if (result.exitCode === null) throw new Error(`${name} timed out: ${result.stderr}`);
    t.equal(result.exitCode, 0, name, { result });
    if (snippet.output !== undefined) t.equal(result.stdout, snippet.output, `${name} prints it`);
  }
});

t.test(
  'its BullMQ backend compiles with BullMQ 6.2.0, without skipLibCheck',
  { skip: atQuickSize },
  async (t) => {
    const { directory } = await installPacked(t, 'bullmq@6.2.0', 'ioredis@5', '@types/node@20');
    const program = `
    import { open } from '@loglog/loglog';
    import { createBackend } from '@loglog/loglog/bullmq';
    import { Queue, setDefaultBackendFactory } from 'bullmq';
    const backend = await createBackend(await open());
    setDefaultBackendFactory(backend);
    new Queue('emails', { connection: {} }, backend);`;
    await writeFile(join(directory, 'program.mts'), program);
    const options = ['--strict', '--noEmit', '--module', 'nodenext', '--types', 'node'];
    const tsc = join(repositoryRoot, 'node_modules', 'typescript', 'bin', 'tsc');
    const checked = await run(process.execPath, [tsc, ...options, 'program.mts'], {
      cwd: directory,
    }).catch((error: { stdout: string }) => error);
    t.equal(checked.stdout, '');
  },
);

t.test(
  'without the AWS SDK, the package bundles and names the install command',
  { skip: atQuickSize },
  async (t) => {
    const { directory: cwd } = await installPacked(t);
    const contents = `
    import { Node } from '@loglog/loglog';
    const options = { id: 'n1', clusterName: 'example', directory: './data', thread: false };
    Node.start({ ...options, archive: 's3://logs' }).then(
      (node) => node.stop(),
      (error) => console.log(error.code, error.message),
    );`;
    const stdin = { contents, resolveDir: cwd };
    await build({
      stdin,
      bundle: true,
      platform: 'node',
      logLevel: 'error',
      outfile: join(cwd, 'app.cjs'),
    });
    const env = s3Variables(`http://${localHost}:${await freeBasePort(1)}`);
    const { stdout } = await run(process.execPath, ['app.cjs'], { cwd, env });
    t.match(stdout, /^CONFIG_INVALID .*npm install .*@aws-sdk\/client-s3/);
  },
);

t.test(
  'its types compile with TypeScript 5.1, which looks into every one of them',
  { skip: atQuickSize },
  async (t) => {
    const { directory } = await installPacked(t, 'typescript@5.1', '@types/node@20');
    const program = `
    import { connect } from '@loglog/loglog/client';
    import { Machine, Node, Streams } from '@loglog/loglog';
    import { simulate } from '@loglog/loglog/testing';
    import { createResumableStreamContext } from '@loglog/loglog/resumable';
    export * as stores from '@loglog/loglog/stores';
    export const all = [connect, Machine, Node, Streams, simulate, createResumableStreamContext];
    export async function lengths(): Promise<number[]> {
      const client = await connect('localhost:7600');
      const found: number[] = [];
      for await (const { data } of client.read()) found.push(data.length);
      return found;
    }`;
    await writeFile(join(directory, 'program.mts'), program);
    const options = ['--strict', '--noEmit', '--target', 'es2022', '--module', 'nodenext'];
    const tsc = join(directory, 'node_modules', 'typescript', 'bin', 'tsc');
    const checked = await run(process.execPath, [tsc, ...options, 'program.mts'], {
      cwd: directory,
    }).catch((error: { stdout: string }) => error);
    t.equal(checked.stdout, '');
  },
);
