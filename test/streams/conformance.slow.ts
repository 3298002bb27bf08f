/** The tests of the Durable Streams protocol: on shards, on several threads, on tiered data, and under Hono. */
import { execFile } from 'node:child_process';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import type { RequestListener } from 'node:http';
import { pathToFileURL } from 'node:url';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import { until } from '../support/embedded-cluster.js';
import { installInto } from '../support/installed-package.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { serveNode, severalThreads } from './served-node.js';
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
const timeoutMs = 800_000;

const suite = `import { runConformanceTests } from '@durable-streams/server-conformance-tests';
runConformanceTests({ baseUrl: process.env.STREAMS_URL, longPollTimeoutMs: ${longPollMs} });
`;
const config = `export default { test: { include: ['suite.mjs'], testTimeout: 180_000 } };
`;

const hono = `import { getRequestListener } from '@hono/node-server';
import { Hono } from 'hono';
export const listenerOf = (streams) =>
  getRequestListener(new Hono().all('/v1/stream/*', (c) => streams.fetch(c.req.raw)).fetch);
`;

const run = promisify(execFile);

interface Result {
  readonly fullName: string;
  readonly status: string;
  readonly failureMessages: readonly string[];
}

interface Results {
  readonly numPassedTests: number;
  readonly testResults: readonly {
    readonly assertionResults: readonly Result[];
  }[];
}

const directory = await temporaryDirectory(t);
await writeFile(join(directory, 'suite.mjs'), suite);
await writeFile(join(directory, 'vitest.config.mjs'), config);
await installInto(directory, ...packages);

/** The suite gives live reads 0.5 to 5 s and expiring streams 1 or 2 s, and reports a missed deadline as a wrong response. */
function dependsOnSpeed({ fullName, failureMessages: [message = ''] }: Result): boolean {
  return (
    /\bSSE\b|\bTTL\b|long-poll|live mode|expir/i.test(fullName) ||
    /^.*(timed out|interrupted)/.test(message)
  );
}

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
    .filter(({ status }) => status === 'failed');
  t.same(
    failed.filter((result) => !dependsOnSpeed(result)),
    [],
  );
  t.ok(failed.length === 0, 'the tests with deadlines pass too', { failed });
  t.equal(numPassedTests + failed.length, testsExpected);
}

/** Sends each request to the next listener. */
function rotating(listeners: readonly RequestListener[]): RequestListener {
  let requests = 0;
  return (request, response) => listeners[requests++ % listeners.length]?.(request, response);
}

t.test('the protocol holds on shards, with requests rotating over three nodes', async (t) => {
  const { streams, cluster, directory } = await serveStreams(t, 3, { longPollMs });
  const [, ...moved] = (await streams[0]?.shard('', { logs: 3 })) ?? [];
  // One shard stays on all nodes. Two thirds of the requests for the others are forwarded.
  const { logs } = await cluster.client();
  await Promise.all(moved.map((log, i) => logs.move(log, [`n${i + 1}`])));
  const next = rotating(streams.map((each) => each.handler()));
  // The groups "Fork - …" fork across shard keys, which is refused. Their streams are given one key instead.
  const underOneKey = (path: string) =>
    path.replace(/^\/v1\/stream\/(?=fork-|nonexistent)/, '$&forks/');
  const url = await serveListener(t, (request, response) => {
    const source = request.headers['stream-forked-from'];
    if (typeof source === 'string') request.headers['stream-forked-from'] = underOneKey(source);
    request.url = underOneKey(request.url ?? '');
    next(request, response);
  });
  await checkProtocol(t, url);
  await until(
    'the stores of moved shards are removed',
    async () => (await readdir(join(directory, 'n3', 'shards'))).length === 1,
  );
});

t.test('the protocol holds for serve with several threads', { skip: atQuickSize }, async (t) => {
  const { url } = await serveNode(t, severalThreads, [`--long-poll=${longPollMs}ms`, '--insecure']);
  await checkProtocol(t, new URL(url).origin);
});

t.test(
  'the protocol holds when all data is packed before each request',
  { skip: atQuickSize },
  async (t) => {
    const { url, gateway } = await serveTieredStreams(t);
    await checkProtocol(t, url);
    t.ok(extentsIn(gateway).length > testsExpected);
  },
);

// Last, because Hono replaces the global Request and Response.
t.test(
  'the protocol holds for streams.fetch under Hono, rotating over three nodes',
  { skip: atQuickSize },
  async (t) => {
    const file = join(directory, 'hono.mjs');
    await writeFile(file, hono);
    const { listenerOf } = (await import(pathToFileURL(file).href)) as {
      listenerOf: (streams: unknown) => RequestListener;
    };
    const { streams } = await serveStreams(t, 3, { longPollMs });
    const url = await serveListener(t, rotating(streams.map(listenerOf)));
    await checkProtocol(t, url);
    const list = async () => (await fetch(`${url}/v1/stream/`)).text();
    const lists = new Set<string>();
    // The suite leaves streams that expire. A round counts if the first node's list is the same at its end.
    await until('no stream expires during a round', async () => {
      const first = await list();
      lists.clear();
      for (const _ of streams.slice(1)) lists.add(await list());
      lists.add(first);
      return (await list()) === first;
    });
    t.equal(lists.size, 1, 'every node has the same streams');
  },
);
