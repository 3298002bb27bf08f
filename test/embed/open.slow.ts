/** `open`, and the defaults of an embedded node. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import type { LogLog } from '../../index.js';
import { Machine, Node, open, Streams } from '../../index.js';
import { owned } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { freePorts, until } from '../support/host-process.js';
import { codeOf, json, request, text, textOf } from '../streams/simulated-streams.js';
import { callerOf, serveListener } from '../streams/streams-server.js';

/** The messages of the process warnings from now on. */
function warningsOf(t: Test): string[] {
  const messages: string[] = [];
  const note = ({ message }: Error): void => void messages.push(message);
  process.on('warning', note);
  t.teardown(() => process.off('warning', note));
  return messages;
}

async function threePeers(): Promise<Record<string, string>> {
  return Object.fromEntries(
    (await freePorts(3)).map((port, i) => [`n${i + 1}`, `127.0.0.1:${port}`]),
  );
}

t.test('calls with one directory share an instance, with the newest reducers', async (t) => {
  const directory = await temporaryDirectory(t);
  const warnings = warningsOf(t);
  const [first, second] = await Promise.all([
    open({ directory }),
    open({ directory: `${directory}/.` }),
  ]);
  t.equal(first, second);
  const { streams } = first;
  await streams.create('a', json);
  await streams.append('a', [2, 3]);
  await open({
    directory,
    reducers: { a: { version: 1, initial: 0, reduce: (sum, n: number) => sum + n } },
  });
  t.equal((await streams.state('a')).state, 5);
  await open({
    directory,
    reducers: { a: { version: 1, initial: 1, reduce: (product, n: number) => product * n } },
  });
  await open({ directory });
  t.equal((await streams.state('a')).state, 6);
  t.strictSame(warnings, []);
  await open({ directory, retainBytes: 2 ** 30 });

  const reading = codeOf(textOf(streams.read('a', { follow: true })));
  const writing = codeOf(streams.append('a', [4]));
  const closing = first.close();
  const again = await open({ directory });
  await closing;
  t.same([await reading, await writing], ['CLOSED', 'ok']);
  t.equal(await textOf(again.streams.read('a')), '[2,3,4]');
  t.strictSame(warnings, ['open was called again with other options; restart to apply them']);
  await again.close();
});

t.test('a handler keeps the rule of the call that it came from', async (t) => {
  const directory = await temporaryDirectory(t);
  await using first = await open({ directory, authorize: ({ path }) => path === 'a' });
  const call = callerOf(await serveListener(t, first.streams.handler()));
  const second = await open({ directory, authorize: () => true });
  await second.streams.create('b', json);
  t.equal((await request(second.streams, 'b')).status, 200);
  t.same([(await call('GET', 'b')).status, (await request(first.streams, 'b')).status], [403, 403]);
  const third = await open({ directory });
  t.throws(() => third.streams.handler(), { code: 'CONFIG_INVALID' }, 'a rule is not inherited');
});

t.test('a failed start can be repeated, and temporary instances leave nothing', async (t) => {
  const directory = await temporaryDirectory(t);
  const node = await Node.start({ id: 'n1', clusterName: 'loglog', directory });
  await t.rejects(open({ directory, exclusive: true }), { code: 'DIRECTORY_IN_USE' });
  await node.stop();
  await (await open({ directory })).close();

  const parent = await temporaryDirectory(t);
  const usual = tmpdir();
  process.env['TMPDIR'] = parent;
  t.teardown(() => void (process.env['TMPDIR'] = usual));
  const instances = [await open({ temporary: true }), await open({ temporary: true })];
  t.equal(readdirSync(parent).length, 2);
  for (const { streams, close } of instances) {
    t.ok((await streams.create('a')).created);
    await close();
  }
  t.strictSame(readdirSync(parent), []);
  t.equal(process.listeners('SIGTERM').filter(({ name }) => name === '#onSignal').length, 0);
});

t.test('one node grows to three, serves a client, and closes without a quorum', async (t) => {
  let all: LogLog[] = [];
  const root = await temporaryDirectory(t, () => Promise.all(all.map(({ close }) => close())));
  const warnings = warningsOf(t);
  const single = await open({ directory: join(root, 'n1') });
  await single.streams.create('a', text);
  await single.streams.append('a', 'one');
  await single.close();

  const peers = await threePeers();
  all = await Promise.all(
    Object.keys(peers).map((id) => open({ id, peers, directory: join(root, id) })),
  );
  const [first, second, third] = all as [LogLog, LogLog, LogLog];
  await until('three voters', async () => {
    const { nodes } = await first.client.status();
    return nodes.filter(({ votes }) => votes).length === 3;
  });
  t.same(
    warnings.filter((message) => message.includes('grow')),
    [],
  );
  await first.close();
  const outside = await open({ cluster: third.node?.address });
  t.equal(outside.node, undefined);
  await outside.streams.append('a', 'two');
  t.equal(await textOf(second.streams.read('a')), 'onetwo');
  await outside.close();

  await second.close();
  const writing = codeOf(third.streams.append('a', 'three'));
  await third.close();
  t.equal(await writing, 'CLOSED');
});

t.test('a client can start before its cluster', async (t) => {
  const [address] = Object.values(await threePeers());
  const warnings = warningsOf(t);
  const opening = open({ cluster: address });
  await until('the warning', () =>
    warnings.includes('waiting for the cluster; start it, or check its addresses'),
  );
  await using _node = await open({ temporary: true, listen: address ?? '' });
  await using client = await opening;
  t.ok((await client.streams.create('a')).created);
});

t.test('a node that is restarted with more peers says how to grow', async (t) => {
  let nodes: Node[] = [];
  const root = await temporaryDirectory(t, () => Promise.all(nodes.map((node) => node.stop())));
  const warnings = warningsOf(t);
  const options = (id: string) => ({ id, clusterName: 'example', directory: join(root, id) });
  const single = await open(options('n1'));
  await single.streams.create('a');
  await single.close();
  const peers = await threePeers();
  nodes = await Promise.all(Object.keys(peers).map((id) => Node.start({ ...options(id), peers })));
  t.match(warnings.join(), 'call node.grow()');
  await t.rejects(async () => nodes[1]?.grow(), { message: /the voters are n1; call grow on one/ });
  for (let i = 0; i < 2; i += 1) await nodes[0]?.grow();
  t.same(
    (await nodes[0]?.status())?.nodes.map(({ votes }) => votes),
    [true, true, true],
  );
});

t.test('streams on a node are on disk by default, and problems are process warnings', async (t) => {
  const directory = await temporaryDirectory(t, () => node.stop());
  const warnings = warningsOf(t);
  const node = await Node.start({ id: 'n1', clusterName: 'example', directory });
  await (await Streams.open(node, { directory: null })).close();
  t.notOk(existsSync(join(directory, 'streams')));
  const all = [await Streams.open(node), await Streams.open(node), await Streams.open(node)];
  t.ok(existsSync(join(directory, 'streams', 'CURRENT')));
  await all[0]?.create('a');
  t.ok(await all[2]?.inspect('a'));
  for (const streams of all) await streams.close();

  const machine = await Machine.open(node, {
    name: 'm',
    apply: ({ command }) => JSON.parse(String(command)),
  });
  await t.rejects(machine.submit('{'));
  await machine.close();
  await until('the second warning', () => warnings.length > 1);
  t.strictSame(warnings, [
    'cannot keep streams on disk; keeping them in memory',
    'state machine stopped',
  ]);
});

t.test('a machine on the client or a named log warns when it stops', async (t) => {
  await using loglog = await open({ temporary: true });
  const { client } = loglog;
  await client.logs.create('orders');
  const warnings = warningsOf(t);
  for (const [name, log] of Object.entries({ first: client, second: client.log('orders') })) {
    await using machine = await Machine.open(log, {
      name,
      apply: ({ command }) => JSON.parse(command.toString()),
    });
    await t.rejects(machine.submit('{'), { code: 'MACHINE_STOPPED' });
    await until('the warning', () => warnings.includes('state machine stopped'));
    warnings.length = 0;
  }
});

t.test('a signal closes the instance, and ends the process unless the host listens', async (t) => {
  const directory = await temporaryDirectory(t);
  for (const [host, expected] of [
    ['', [null, 'SIGTERM']],
    ["process.once('SIGTERM', () => server.close());", [0, null]],
  ] as const) {
    const source = `
      import { createServer } from 'node:http';
      import { open } from '${new URL('../../index.js', import.meta.url).href}';
      ${host}
      const { streams } = await open({ authorize: () => true });
      await streams.create('a');
      const server = createServer({ keepAliveTimeout: 1e9 }, streams.handler());
      server.listen(0, '127.0.0.1', () => console.log(server.address().port));`;
    const args = ['--input-type=module', '--eval', source];
    const child = owned(t, spawn(process.execPath, args, { cwd: directory }));
    const port = Number(await once(child.stdout, 'data'));
    const events = await fetch(`http://127.0.0.1:${port}/v1/stream/a?offset=-1&live=sse`);
    t.equal(events.headers.get('connection'), 'close');
    child.kill('SIGTERM');
    const [body, exit] = await Promise.all([events.text(), once(child, 'exit')]);
    t.match(body, 'upToDate');
    t.strictSame(exit, expected);
    t.notOk(existsSync(join(directory, 'loglog-data', 'lock')), 'the node has stopped cleanly');
  }
});
