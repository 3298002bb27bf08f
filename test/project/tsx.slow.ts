/** Programs give the same results under `node`, and under `tsx` as ES modules and as CommonJS, which loads the package twice. */
import { execFile } from 'node:child_process';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { installPacked } from '../support/installed-package.js';
import { atQuickSize, sized } from '../support/sizes.js';
import { baseVariables } from '../support/host-process.js';
import { readText } from './repository.js';
import { docstringExamples } from './snippets.js';
import { programsDirectory, tsxPackage } from '../support/third-party.js';

const { devDependencies } = JSON.parse(readText('package.json'));
const { directory: project } = await installPacked(
  t,
  tsxPackage,
  `bullmq@${devDependencies.bullmq}`,
);
const tsx = join(project, 'node_modules', 'tsx', 'dist', 'cli.mjs');

/** The project has no "type": "module", so tsx converts a `.ts` file to CommonJS. */
const loaders: Record<string, string[]> = {
  node: ['app.mjs'],
  ...sized<Record<string, string[]>>({}, { modules: [tsx, 'app.mts'] }),
  commonjs: [tsx, 'app.ts'],
};

/** Checks that all loaders print the same, and returns that. */
async function outputOf(t: Test, name: string, program: () => Promise<string>): Promise<string> {
  const outputs: string[] = [];
  for (const [loader, args] of Object.entries(loaders)) {
    const cwd = join(project, `${name}-${loader}`);
    await mkdir(cwd);
    await writeFile(join(cwd, args.at(-1) ?? ''), await program());
    const options = { cwd, env: baseVariables, timeout: 120_000 };
    const { stdout } = await promisify(execFile)(process.execPath, args, options);
    // Times, cluster IDs, ports, the role of a node that has just started, and offsets differ between runs.
    outputs.push(
      stdout.replaceAll(
        /\d{4}-\S+Z|\b[0-9a-f]{64}\b|\d{4,}|\b(follower|candidate|leader)(?=, committed)/g,
        '*',
      ),
    );
    if (outputs.length > 1) t.equal(outputs.at(-1), outputs[0], loader);
  }
  return outputs[0] ?? '';
}

const logFiles = [
  'embed/embedded-node.ts',
  'client/connect.ts',
  'client/client.ts',
  'client/logs.ts',
  'client/write/writer.ts',
  'proto/errors.ts',
];

const needSeveralNodes = ['transfer', 'changeMembers', 'move'];

/** A refused append precedes each `client.close()`. */
function withRefusedAppend(code: string): string {
  const body = code.startsWith('import')
    ? code.replace(/^import .*\n/, '')
    : `const client = await connect('localhost:7600');\n${code}`;
  const closed = /client\.close\(\)|node\.stop\(\)/.test(body)
    ? body
    : `${body}await client.close();`;
  return `{\n${closed.replace('await client.close();', 'await refuse(client);\n$&')}\n}\n`;
}

t.test("the log's examples, each with a refused append", { skip: atQuickSize }, async (t) => {
  const examples = logFiles
    .flatMap((file) => docstringExamples(readText(file)))
    .filter(({ name }) => !needSeveralNodes.includes(name))
    .map(({ code }) => withRefusedAppend(code))
    .join('');
  const output = await outputOf(t, 'examples', async () => {
    const cluster = await EmbeddedCluster.start(t, 1);
    return `import { connect, LogLogError, Node } from '@loglog/loglog';
      async function refuse(client) {
        await client.append('first');
        const result = await client.append('second', { expect: 0 }).catch((error) => error);
        console.log(result instanceof LogLogError ? 'refused: ' + result.code : result);
      }
      async function main() {${examples.replaceAll('localhost:7600', cluster.node('n1').address)}}
      main();`;
  });
  const refusals = examples.match(/await refuse/g)?.length ?? 0;
  t.ok(refusals > 25);
  t.equal(output.match(/^refused: CONDITION_FAILED$/gm)?.length, refusals, 'refusals', { output });
});

t.test('refusals, timeouts and closing, for each way to reach a node', async (t) => {
  const output = await outputOf(t, 'ways', () =>
    readFile(join(programsDirectory, 'two-copies.mts'), 'utf8'),
  );
  const resultsOf = (call: string): string[] =>
    [...output.matchAll(new RegExp(`^(?:\\S+ )?${call}: (.*)$`, 'gm'))].map(
      ([, text = '']) => text,
    );
  t.same(resultsOf('append'), Array(6).fill('CONDITION_FAILED none'));
  t.same(resultsOf('token'), Array(6).fill('TOKEN_MISMATCH none'));
  t.same(resultsOf('second'), Array(6).fill('resolved with "applied"'));
  t.same(resultsOf('key'), Array(3).fill('CONDITION_FAILED none'));
  t.same(resultsOf('stream'), Array(3).fill('STREAM_NOT_FOUND none'));
  t.same(resultsOf('job'), Array(3).fill('Job 1 is not in the failed state. reprocessJob'));
  t.same(resultsOf('timeout'), ['UNAVAILABLE none']);
  t.same(resultsOf('second node'), Array(2).fill('DIRECTORY_IN_USE none'));
  t.match(output, /^closed$/m);
});
