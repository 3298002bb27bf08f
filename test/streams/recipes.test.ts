/** Every consumer group of the manual, as it is printed, handles each job: in bulk appends, after a time without workers, and after a crash. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { compileFunction } from 'node:vm';
import t from 'tap';
import type { ConsumeOptions, Delivery } from '../../index.js';
import { Streams } from '../../index.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { readText, repositoryRoot } from '../project/repository.js';
import { all, json, messagesOf, simulated } from './simulated-streams.js';

const pages = readdirSync(join(repositoryRoot, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.md'))
  .map((name) => `docs/${name}`);

const recipes = [
  ...['README.md', ...pages].flatMap((page) =>
    [...readText(page).matchAll(/^```js\n([^]*?)^```$/gm)].map(([, code = '']) => ({ page, code })),
  ),
  { page: 'the example of ordered work', code: readText('examples/ordered-work/worker.js') },
].filter(({ code }) => code.includes('streams.consume('));

interface Consumer {
  readonly name: string;
  readonly options: ConsumeOptions;
  readonly handler: (delivery: Delivery) => unknown;
}

/** Runs the code on `streams`, except that it starts no worker and closes nothing. */
async function load(code: string, streams: Streams, log: (...values: unknown[]) => void) {
  const consumers: Consumer[] = [];
  const nothing = async () => {};
  const given = {
    create: streams.create.bind(streams),
    append: streams.append.bind(streams),
    delete: streams.delete.bind(streams),
    groups: { failures: () => [], retry: nothing },
    schedule: nothing,
    close: nothing,
    async consume(name: string, options: ConsumeOptions, handler: Consumer['handler']) {
      consumers.push({ name, options, handler });
      return { close: nothing };
    },
  };
  const scope = {
    streams: given,
    open: async () => ({ streams: given, close: nothing }),
    Node: { start: async () => ({ stop: nothing }) },
    Streams: { open: async () => given },
    console: { log },
    process: { once() {} },
    globalThis: {},
    setTimeout: (run: () => void) => run(),
  };
  const body = `return (async () => { ${code.replace(/^import .*/gm, '')}\n return typeof enqueue === 'function' && enqueue.length === 1 ? enqueue : undefined; })();`;
  const enqueue = (await compileFunction(body, Object.keys(scope))(...Object.values(scope))) as
    ((job: object) => Promise<unknown>) | undefined;
  return { consumers, enqueue };
}

t.test('the recipes were found', async (t) => t.ok(recipes.length >= 7));

for (const { page, code } of recipes)
  t.test(
    `${/consume\(\s*'(\w+)'/.exec(code)?.[1]} in ${page}`,
    simulated(async (t, { cluster, open, pause }) => {
      const streams = await open();
      const printed: unknown[] = [];
      const { consumers, enqueue } = await load(code, streams, (...values) => printed.push(values));
      const [{ name, options, handler }] = consumers as [Consumer];
      const short = { ...options, leaseMs: 1000 };
      const ids: string[] = [];
      const job = () => {
        const id = `<job ${ids.length}>`;
        ids.push(id);
        return { to: id, item: id, text: id };
      };
      const lifetimes = [];
      for (const count of [3, 1, 4]) {
        const path = `${options.prefix}bulk-${count}`;
        await streams.create(path, json);
        await streams.append(path, Array.from({ length: count }, job));
        await enqueue?.(job());
      }
      for (const { path } of await all(streams.list({ prefix: options.prefix }))) {
        const info = await streams.inspect(path);
        lifetimes.push(
          info?.ttlSeconds ?? info?.expiresAt ?? info?.maxAgeSeconds ?? info?.maxBytes,
        );
      }
      t.same(lifetimes.filter(Boolean), [], 'jobs wait for a worker indefinitely');
      await pause(5000);
      // One process dies before its first job, and one between a job and its acknowledgement.
      for (const runs of [false, true]) {
        const clock = new ProcessClock(cluster.clock, 0);
        const doomed = await Streams.open(cluster.client(`doomed ${runs}`, clock));
        await doomed.consume(name, { ...short, concurrency: 1 }, async (delivery) => {
          clock.end();
          if (runs)
            await Promise.resolve()
              .then(() => handler(delivery))
              .catch(() => {});
          await new Promise(() => {});
        });
        await pause(500);
      }
      await streams.consume(name, short, handler);
      await pause(10_000);
      for (const { path } of await all(streams.list({ prefix: 'invoices/' })))
        printed.push(await messagesOf(streams.read(path)));
      const output = JSON.stringify(printed);
      t.same(
        ids.filter((id) => !output.includes(id)),
        [],
      );
      t.has(await streams.groups.list(), [{ pendingBytes: 0, parked: 0 }]);
    }),
  );
