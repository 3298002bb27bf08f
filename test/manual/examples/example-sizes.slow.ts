/** The examples in the packed package, with realistic data. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { linesOf, Printed, resultOf } from '../../cli/shell.js';
import { freeBasePort } from '../../support/ports.js';
import { runExample } from './run-example.js';
import { installPacked } from '../../support/installed-package.js';
import { atQuickSize } from '../../support/sizes.js';
import { eventsOf } from '../../streams/sse-events.js';
import { callerOf, serveStreams } from '../../streams/streams-server.js';

const { directory } = await installPacked(t);
const example = (file: string): string =>
  join(directory, 'node_modules', '@loglog', 'loglog', 'examples', file);

t.test('agent-sessions: no step is repeated when tool results are large', async (t) => {
  const plan = Array.from({ length: 8 }, (_, i) => ({
    role: 'tool',
    text: ` ${i}€`.repeat(140_000),
  }));
  const file = join(directory, 'plan.json');
  await writeFile(file, JSON.stringify(plan));
  const { stdout, stderr } = await resultOf(
    await runExample(t, example('agent-sessions/agent.js'), { args: [file] }),
  );
  t.equal(stderr, '');
  const lines = linesOf(stdout);
  t.equal(lines[2], 'agent: begins after 2 steps');
  t.ok(lines.slice(3).join() === plan.map(({ text }) => `tool: ${text}`).join());
});

t.test(
  'streams-web: counting resumes after five hours of ticks',
  { skip: atQuickSize },
  async (t) => {
    const { url, cluster } = await serveStreams(t, 1);
    const call = callerOf(url);
    const json = { 'content-type': 'application/json' };
    await call('PUT', 'ticks', json);
    for (let first = 1; first <= 90_000; first += 1000) {
      const ticks = Array.from({ length: 1000 }, (_, i) => ({ tick: first + i, leader: 'n1' }));
      await call('POST', 'ticks', json, JSON.stringify(ticks));
    }
    const env = { PORT: '0', LOGLOG_CLUSTER: cluster.addresses.join(',') };
    const [server] = await new Printed(
      await runExample(t, example('streams-web/server.js'), { env }),
    ).match(/http:\S+/);
    const seen: { tick: number }[] = [];
    for await (const { event, data = '' } of eventsOf(
      await callerOf(server)('GET', 'ticks?offset=-1&live=sse'),
    )) {
      if (event === 'data') seen.push(...JSON.parse(data));
      if (seen.length > 90_001) break;
    }
    t.ok(seen.length > 90_001);
    t.equal(
      seen.findIndex(({ tick }, i) => tick !== i + 1),
      -1,
    );
  },
);

t.test('key-value: a large binary value is returned unchanged', async (t) => {
  const child = await runExample(t, example('key-value/server.js'), { env: { PORT: '0' } });
  const url = `${(await new Printed(child).match(/http:\S+/))[0]}/photo`;
  const body = Buffer.alloc(10 * 2 ** 20, 'efbbbf00ffd80a', 'hex');
  t.equal((await fetch(url, { method: 'PUT', body })).status, 204);
  t.equal((await fetch(url, { method: 'PUT', body: Buffer.alloc(body.length + 1) })).status, 413);
  t.equal(body.equals(Buffer.from(await (await fetch(url)).arrayBuffer())), true);
});

t.test(
  'audit-log: megabytes of entries arrive in order, with exact numbers',
  { skip: atQuickSize },
  async (t) => {
    const env = { PORT: String(await freeBasePort(1)) };
    const child = await runExample(t, example('audit-log/server.js'), { env });
    const url = `${(await new Printed(child).match(/http:\S+/))[0]}/entries`;
    const entries = Array.from(
      { length: 100 },
      (_, i) => `{"id":12345678901234567${i},"diff":"${'é'.repeat(50_000)}"}`,
    );
    for (const entry of entries)
      await (await fetch(url, { method: 'POST', body: `\r\n${entry}\n` })).text();
    t.equal((await fetch(url, { method: 'POST', body: '1'.repeat(2 ** 20 + 1) })).status, 413);
    const received: string[] = [];
    for await (const { data = '' } of eventsOf(await fetch(url))) {
      if (received.push(data.slice(data.indexOf(' ') + 1)) === entries.length) break;
    }
    t.ok(received.join() === entries.join());
  },
);
