/** The tests of the Durable Streams protocol: against one node, and with every request sent to the next of three. */
import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import type { RequestListener } from 'node:http';
import { pathToFileURL } from 'node:url';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import { installInto } from '../harness/installed-package.js';
import { temporaryDirectory } from '../harness/temporary.js';
import { serveListener, serveStreams, serveTieredStreams } from './streams-server.js';
import { extentsIn } from './tiered-cluster.js';

/** Raise them on purpose: the protocol still grows. */
const packages = [
  '@durable-streams/server-conformance-tests@0.3.6',
  'vitest@4.1.12',
  'hono@5.0.3',
  '@hono/node-server@2.1.13',
];
const testsExpected = 332;

const longPollMs = 500;
const timeoutMs = 400_000;

const suite = `import { runConformanceTests } from '@durable-streams/server-conformance-tests';
runConformanceTests({ baseUrl: process.env.STREAMS_URL, longPollTimeoutMs: ${longPollMs} });
`;
const config = `export default { test: { include: ['suite.mjs'], testTimeout: 30_000 } };
`;

const hono = `import { getRequestListener } from '@hono/node-server';
import { Hono } from 'hono';
export const listenerOf = (streams) =>
  getRequestListener(new Hono().all('/v1/stream/*', (c) => streams.fetch(c.req.raw)).fetch);
`;

const run = promisify(execFile);

interface Results {
  readonly numPassedTests: number;
  readonly testResults: readonly {
    readonly assertionResults: readonly { readonly fullName: string; readonly status: string }[];
  }[];
}

const directory = await temporaryDirectory(t);
await writeFile(join(directory, 'suite.mjs'), suite);
await writeFile(join(directory, 'vitest.config.mjs'), config);
await installInto(directory, ...packages);

async function checkProtocol(t: Test, url: string) {
  const file = join(directory, `${new URL(url).port}.json`);
  const vitest = join(directory, 'node_modules', 'vitest', 'vitest.mjs');
  const args = [vitest, 'run', '--reporter=json', `--outputFile=${file}`];
  // It fails when a test does; the file says which.
  await run(process.execPath, args, {
    cwd: directory,
    env: { ...process.env, STREAMS_URL: url },
    timeout: timeoutMs,
  }).catch(() => undefined);
  const { numPassedTests, testResults } = JSON.parse(await readFile(file, 'utf8')) as Results;
  const failed = testResults
    .flatMap(({ assertionResults }) => assertionResults)
    .filter(({ status }) => status === 'failed')
    .map(({ fullName }) => fullName);
  t.same(failed, []);
  t.equal(numPassedTests, testsExpected);
}

t.test('the protocol holds with requests rotating over three nodes', async (t) => {
  const { url } = await serveStreams(t, 3, { longPollMs });
  await checkProtocol(t, url);
  const lists = new Set<string>();
  for (let i = 0; i < 3; i += 1) lists.add(await (await fetch(`${url}/v1/stream/`)).text());
  t.equal(lists.size, 1, 'every node has the same streams');
});

t.test('the protocol holds when all data is packed before each request', async (t) => {
  const { url, gateway } = await serveTieredStreams(t);
  await checkProtocol(t, url);
  t.ok(extentsIn(gateway).length > testsExpected);
});

// Last, because Hono replaces the global Request and Response.
t.test('the protocol holds for streams.fetch under Hono', async (t) => {
  const file = join(directory, 'hono.mjs');
  await writeFile(file, hono);
  const { listenerOf } = (await import(pathToFileURL(file).href)) as {
    listenerOf: (streams: unknown) => RequestListener;
  };
  const { streams } = await serveStreams(t, 1, { longPollMs });
  await checkProtocol(t, await serveListener(t, listenerOf(streams[0])));
});
