/** The examples with replicated state. */
import t from 'tap';
import { connect } from '../../../index.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { Printed, resultOf } from '../../cli/shell.js';
import { readText } from '../../project/repository.js';
import { runExample } from './run-example.js';

t.test('event-sourcing: the README holds, and of two rival events one is stored', async (t) => {
  const child = await runExample(t, 'event-sourcing/server.js', {
    env: { PORT: '0', PGHOST: undefined },
  });
  const [, server = ''] = await new Printed(child).match(/^open (http.*)/);
  const call = async (method: string, path: string) =>
    (await fetch(server + path, { method })).text();
  const readme = readText('examples/event-sourcing/README.md');
  const commands = [...readme.matchAll(/^curl (?:-X (\w+) )?'?http:[^ ]*:8080([^'\n]*)/gm)];
  let printed = '';
  for (const [, method = 'GET', path = ''] of commands) printed += await call(method, path);
  t.equal(printed, `${/^```text\n([^]*?)^```/m.exec(readme)?.[1]}erased\n`);
  t.equal(await call('GET', '/orders/7/17'), 'no such order\n');

  const rivals = async (...events: string[]) =>
    (await Promise.all(events.map((event) => call('POST', `/orders/8/1/${event}`)))).filter(
      (reply) => !reply.includes('cannot'),
    );
  t.same(await rivals('placed?address=a', 'placed?address=b'), ['placed\n']);
  await call('POST', '/orders/8/1/paid');
  t.equal((await rivals('shipped', 'cancelled')).length, 1);
  t.equal(JSON.parse(await call('GET', '/orders/8/1')).length, 3);
});

t.test('key-value: a value is replaced only if its version is known', async (t) => {
  const child = await runExample(t, 'key-value/server.js', { env: { PORT: '0' } });
  const [, server] = await new Printed(child).match(/^open (http.*)/);
  const url = `${server}/colour`;
  const put = (body: string, headers: Record<string, string> = {}) =>
    fetch(url, { method: 'PUT', body, headers });
  const first = await put('red');
  t.equal(first.status, 204);
  const ifMatch = { 'if-match': first.headers.get('etag') ?? '' };
  t.equal((await put('green', ifMatch)).status, 204);
  t.equal((await put('blue', ifMatch)).status, 412);
  t.equal(await (await fetch(url)).text(), 'green');
  await fetch(url, { method: 'DELETE' });
  t.equal((await fetch(url)).status, 404);
});

t.test(
  'agent-sessions: an agent goes on after a crash, and who watches misses nothing',
  async (t) => {
    const child = await runExample(t, 'agent-sessions/agent.js');
    const { status, stdout, stderr } = await resultOf(child);
    t.equal(stderr, '');
    t.equal(status, 0);
    t.same(stdout.toString().trim().split('\n'), [
      'agent: begins after 0 steps',
      'agent: crashes',
      'agent: begins after 2 steps',
      'user: book a table for two',
      'tool: found one at 19:00',
      'assistant: your table is booked',
    ]);
  },
);

/** As the page does it: from the last offset that it has heard of, whenever the connection ends. */
async function follow(stream: string, onTicks: (ticks: readonly number[]) => Promise<boolean>) {
  let offset = '-1';
  for (;;) {
    const { body } = await fetch(`${stream}?offset=${offset}&live=sse`);
    let text = '';
    for await (const chunk of body ?? []) {
      const events = (text + Buffer.from(chunk).toString()).split('\n\n');
      text = events.pop() ?? '';
      for (const event of events) {
        const data = JSON.parse(/^data:(.*)$/m.exec(event)?.[1] ?? '[]');
        if (!Array.isArray(data)) offset = data.streamNextOffset;
        else if (await onTicks(data.map(({ tick }) => tick as number))) return;
      }
    }
  }
}

t.test('streams-web: who follows misses nothing when the leader is killed', async (t) => {
  const cluster = await ProcessCluster.start(t, 3, ['--streams', '127.0.0.1:0']);
  const env = { PORT: '0', LOGLOG_CLUSTER: cluster.addresses.join(',') };
  const child = await runExample(t, 'streams-web/server.js', { env });
  const [, url] = await new Printed(child).match(/^open (http.*)/);
  t.match(await (await fetch(`${url}`)).text(), '<title>');
  const stream = `${url}/v1/stream/ticks`;
  t.equal((await fetch(stream, { method: 'POST', body: '[]' })).status, 403);
  const client = await connect(cluster.addresses);
  t.teardown(() => client.close());
  const seen: number[] = [];
  let isKilled = false;
  await follow(stream, async (ticks) => {
    seen.push(...ticks);
    if (seen.length >= 10 && !isKilled) {
      isKilled = true;
      await cluster.killNodes([await cluster.leader(client)]);
    }
    return seen.length >= 30;
  });
  t.same(
    seen,
    seen.map((_, index) => index + 1),
  );
});
