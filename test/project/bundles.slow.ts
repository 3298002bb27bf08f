/** Programs that a bundler has made of one application and this package run where nothing is installed. */
import { build } from 'esbuild';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { repositoryRoot } from './repository.js';

const run = promisify(execFile);

const clientProgram = `
  import { connect } from '@loglog/loglog/client';
  async function main() {
    const client = await connect(process.argv[2]);
    await client.append('from a bundle');
    for await (const { data } of client.read()) console.log(data.toString());
    await client.close();
  }
  main();`;

const nodeProgram = `
  import { Node } from '@loglog/loglog';
  async function main() {
    const options = { id: 'n1', clusterName: 'example', directory: './data' };
    const node = await Node.start({ ...options, ...JSON.parse(process.argv[2]) });
    const client = node.client();
    await client.append('from a bundled node');
    for await (const { data } of client.read()) console.log(data.toString());
    await client.close();
    await node.stop();
  }
  main().catch((error) => console.log(error.message));`;

/** For packages that call `require`, as the documents say. */
const moduleBanner =
  "import { createRequire as r } from 'node:module'; const require = r(import.meta.url);";

/** Writes `app.js` and the other entries into an empty directory, and returns that. */
async function bundle(
  t: Test,
  program: string,
  { format, entries = {} }: { format: 'cjs' | 'esm'; entries?: Record<string, string> },
): Promise<string> {
  const directory = await temporaryDirectory(t);
  const options = {
    bundle: true,
    platform: 'node',
    format,
    logLevel: 'error',
    outExtension: { '.js': format === 'esm' ? '.mjs' : '.js' },
    ...(format === 'esm' && { banner: { js: moduleBanner } }),
  } as const;
  const stdin = { contents: program, resolveDir: repositoryRoot };
  await build({ ...options, stdin, outfile: join(directory, `app${options.outExtension['.js']}`) });
  if (Object.keys(entries).length > 0) {
    await build({
      ...options,
      absWorkingDir: repositoryRoot,
      entryPoints: entries,
      outdir: directory,
    });
  }
  return directory;
}

t.test('a bundled client needs no other file', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  for (const [format, file] of [
    ['cjs', 'app.js'],
    ['esm', 'app.mjs'],
  ] as const) {
    const cwd = await bundle(t, clientProgram, { format });
    const { stdout } = await run(process.execPath, [file, cluster.addresses.join()], { cwd });
    t.match(stdout, /^(from a bundle\n)+$/, format);
  }
});

t.test('a bundled node needs the program of its thread, or no thread', async (t) => {
  const alone = await bundle(t, nodeProgram, { format: 'cjs' });
  const missing = await run(process.execPath, ['app.js', '{}'], { cwd: alone });
  t.match(missing.stdout, /thread-main\.js; bundle @loglog\/loglog\/thread-main .* thread: false/);
  const same = await run(process.execPath, ['app.js', '{ "thread": false }'], { cwd: alone });
  t.equal(same.stdout, 'from a bundled node\n');

  const entries = { 'thread-main': '@loglog/loglog/thread-main' };
  const cwd = await bundle(t, nodeProgram, { format: 'cjs', entries });
  const own = await run(process.execPath, ['app.js', '{}'], { cwd });
  t.equal(own.stdout, 'from a bundled node\n');
});
