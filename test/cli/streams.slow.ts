/** `loglog streams list`, `append`, `tail`, `delete` and `shard`, and the records of streams in the log. */
import t from 'tap';
import { messageLines } from '../../cli/commands/streams/stream-messages.js';
import { internal } from '../../client/internal.js';
import { Streams } from '../../index.js';
import { EmbeddedCluster, until } from '../support/embedded-cluster.js';
import { fc, runs } from '../support/seeds.js';
import { Printed, resultOf, Shell } from './shell.js';

const node = (await EmbeddedCluster.start(t, 1)).node('n1');
const shell = new Shell([node.address]);

t.test('JSON lines keep their digits, and a consumer resumes', async (t) => {
  const lines = '\ufeff{"id": 12345678901234567890}\r\n\r\n[1, "a, b"]\r\n1, 2\r\n3';
  t.match(await shell.run(['streams', 'append', 'orders', '--create', 'application/json'], lines), {
    status: 2,
    stderr: 'line 4 is not valid JSON',
  });
  const consume = () =>
    shell.lines('streams', 'tail', 'orders', '--consumer', 'c', '--no-follow', '--exec', 'cat');
  t.same(await consume(), ['{"id":12345678901234567890}', '[1,"a, b"]']);
  const [offset] = await shell.lines('streams', 'append', 'orders', '4');
  t.same(await consume(), ['4']);
  t.same(await shell.lines('streams', 'list', 'or'), [`orders\tapplication/json\t${offset}\topen`]);
});

t.test(
  'list prints readable paths that name their streams, and no control character',
  async (t) => {
    const stored = ['n/%1B%C2%9B%E2%80%AE%C2%A0', 'n/%FF', 'n/a%20b%2Fc'];
    const readable = ['n/❤️', 'n/👩‍💻', 'n/zoë'];
    await using client = node.client();
    await using streams = await Streams.open(client);
    for (const path of [...stored, ...readable]) await streams.create(path);
    const paths = (await shell.lines('streams', 'list', 'n/')).map(
      (line) => line.split('\t')[0] ?? '',
    );
    t.same(paths.toSorted(), [...stored, ...readable].toSorted());
    const listed = await shell.lines('streams', 'list', 'n/', '--json');
    t.same(
      listed.map((line) => JSON.parse(line).path),
      paths.map((path) => (stored.includes(path) ? path : encodeURI(path))),
    );
    for (const path of paths)
      t.equal((await shell.lines('streams', 'show', path))[0]?.split(/ +/)[1], path);
    await streams.feed('n/');
    for (const path of paths) await streams.append(path, 'x');
    t.same(
      await shell.lines('streams', 'tail', '--feed', 'n/', '--no-follow'),
      paths.map((path) => `${path}\tx`),
    );
    for (const path of paths) t.ok(await streams.delete(path), path);
  },
);

t.test('tail follows a stream until it is closed', async (t) => {
  t.match(await shell.run(['streams', 'append', 'notes', 'a']), { status: 1, stderr: '--create' });
  await shell.lines('streams', 'append', 'notes', '--create', 'text/plain', 'a');
  const tail = shell.start(['streams', 'tail', 'notes', '-f']);
  t.teardown(() => void tail.kill());
  const result = resultOf(tail);
  await new Printed(tail).match(/^a$/);
  await shell.output(['streams', 'append', 'notes', '--close'], 'b\r\nc');
  const { status, stdout } = await result;
  t.same([status, stdout.toString()], [0, 'a\nb\r\nc']);
});

t.test('delete asks for confirmation, and reports a missing stream', async (t) => {
  t.match(await shell.run(['streams', 'delete', 'notes']), { status: 2, stderr: 'add --yes' });
  t.same(await shell.lines('streams', 'delete', 'notes', '--yes'), ['deleted stream notes']);
  t.match(await shell.run(['streams', 'delete', 'notes', '--yes']), {
    status: 1,
    stderr: 'STREAM_NOT_FOUND',
  });
});

t.test('tail decodes the reserved log, and the default log has only entries', async (t) => {
  await shell.append(['one', 'two', 'three'], '');
  await shell.lines('streams', 'append', 'orders', '{"item":"tea"}');
  const decoded = await shell.lines('tail', '--log', '_machines');
  t.same(decoded.slice(0, 8), [
    '[streams: upgrade version=2]',
    '[streams: upgrade version=3]',
    '[streams: upgrade version=4]',
    '[streams: upgrade version=5]',
    '[streams: upgrade version=6]',
    '[streams: upgrade version=7]',
    '[streams: upgrade version=8]',
    '[streams: create orders contentType=application/json]',
  ]);
  t.notOk(decoded.includes('three'));
  // A comparison of the replicas can follow at any time.
  const at = decoded.findLastIndex((line) => !line.startsWith('[streams: compare'));
  t.match(decoded[at], /^\[streams: append orders.*] \[{"item":"tea"}]$/);
  const entries = await shell.lines('tail', '--log', '_machines', '--json');
  const operations = entries.flatMap((line) => JSON.parse(line).operations);
  t.has(operations.filter(({ op }) => op !== 'compare').slice(-1), [
    { machine: 'streams', op: 'append', path: 'orders', data: btoa('[{"item":"tea"}]') },
  ]);
  t.same(await shell.lines('tail', '-n', '2'), ['two', 'three']);
  t.same(await shell.lines('tail', '--limit', '1'), ['one']);
  t.equal(String(await shell.output(['cat'])), 'onetwothree');
});

t.test('the commands reach sharded streams through the nodes that serve them', async (t) => {
  await using streams = await Streams.open(node);
  const shards = await shell.lines('streams', 'shard', 'chats/', '--logs', '2');
  t.equal(shards.length, 2);
  await shell.lines('streams', 'append', 'chats/1', '--create', 'text/plain', '--close', 'hi');
  t.has(await streams.inspect('chats/1'), { bytes: 3, closed: true });
  t.same(await shell.lines('streams', 'tail', 'chats/1'), ['hi']);

  t.match(await shell.run(['logs', 'delete', String(shards[0]), '--yes']), {
    status: 6,
    stderr: "stores streams under 'chats/'",
  });
  await using client = node.client();
  await client[internal].createLog({ name: 'streams-interrupted', owner: 'streams' });
  const listed = await shell.lines('logs', 'list');
  t.match(listed, [/ streams$/, /forever +chats\/\*$/, /chats\/\*$/, /^streams-interrupted .* -$/]);
  t.equal((await shell.json('logs', 'list')).logs[0].prefix, 'chats/');
  await shell.lines('logs', 'delete', 'streams-interrupted', '--yes');
  t.equal((await client.logs.list()).logs.length, 2);
});

t.test('logs are listed without prefixes if no node serves streams', async (t) => {
  await using client = node.client();
  await until(
    'the streams to be withdrawn',
    async () => (await client.logs.list()).nodes[0]?.services.length === 0,
  );
  const { status, stdout, stderr } = await shell.run(['logs', 'list']);
  t.same([status, stdout.toString().match(/^streams-/gm)?.length], [0, 2]);
  t.match(stderr, /^warning: .*no node serves streams/);
});

t.test('any JSON message is printed as one line', async (t) => {
  const property = fc.property(
    fc.array(fc.jsonValue(), { minLength: 1 }),
    (messages) =>
      messageLines(Buffer.from(JSON.stringify(messages, null, 2))).toString() ===
      messages.map((each) => `${JSON.stringify(each)}\n`).join(''),
  );
  t.doesNotThrow(() => fc.assert(property, { numRuns: runs(200, 200) }));
});

t.test('a stale --expect neither deletes nor creates a stream', async (t) => {
  const append = ['streams', 'append', 'guarded', '--create', 'text/plain'];
  const [stale = ''] = await shell.lines(...append, 'a');
  const [tail = ''] = await shell.lines(...append, 'b');
  const remove = (offset: string) =>
    shell.run(['streams', 'delete', 'guarded', '--yes', '--expect', offset]);
  t.match(await remove(stale), { status: 6, stderr: 'CONDITION_FAILED' });
  t.match(await remove(''), { status: 2 });
  t.match(await remove(tail), { status: 0 });
  t.match(await shell.run([...append, '--expect', tail, 'c']), { stderr: 'STREAM_NOT_FOUND' });
  t.same(await shell.lines('streams', 'list', 'guarded'), []);
});

t.test('limits are set at creation and shown, and a consumer that is behind is told', async (t) => {
  const create = ['streams', 'append', 'recent', '--create', 'text/plain'];
  const limited = [...create, '--max-bytes', '4', '--max-age', '1d'];
  const tail = ['streams', 'tail', 'recent', '--consumer', 'c', '--no-follow', '--exec', 'cat'];
  await shell.lines(...limited, 'a');
  t.same(await shell.lines(...tail), ['a']);
  await shell.lines(...limited, 'b', 'c', 'd');
  t.has(await shell.json('streams', 'show', 'recent'), {
    bytes: 4,
    maxBytes: 4,
    maxAgeSeconds: 86_400,
  });
  t.match(
    (await shell.lines('streams', 'show', 'recent')).join('\n'),
    /size limit +4 B\nage limit +1d/,
  );
  t.match(await shell.run(tail), { stderr: /OFFSET_TRIMMED.*add --from start/ });
  t.same(await shell.lines(...tail, '--from', 'start'), ['c', 'd']);
  for (const [flags, stderr] of [
    [[...create, '--max-bytes', '5'], 'already exists with a size limit of 4 bytes'],
    [[...create, '--max-bytes', '0'], 'invalid size'],
    [[...create, '--max-age', '1500ms'], 'whole number of seconds'],
    [['streams', 'append', 'recent', '--max-age', '1d'], 'require --create'],
  ] as const)
    t.match(await shell.run([...flags, 'e']), { stderr });
  t.same(await shell.lines('streams', 'tail', 'recent', '--no-follow'), ['c', 'd']);
});

t.test('tail -n prints the last appends, and follows only on request', async (t) => {
  await using streams = await Streams.open(node);
  await streams.create('chat/7', { content: [1] });
  await streams.append('chat/7', [2, 3]);
  const { nextOffset } = await streams.append('chat/7', [4]);
  const command = ['streams', 'tail', 'chat/7'];
  t.same(await shell.lines(...command, '-n', '2'), ['2', '3', '4']);
  t.same(await shell.json(...command, '-n', '1'), { nextOffset, messages: [4] });
  const tail = shell.start([...command, '--last', '1', '--follow']);
  t.teardown(() => void tail.kill());
  const result = resultOf(tail);
  await new Printed(tail).match(/^4$/);
  await streams.append('chat/7', [5], { close: true });
  t.equal((await result).stdout.toString(), '4\n5\n');
  for (const [flags, stderr] of [
    [['-n', '100001'], 'to 100000'],
    [['-n', '1', '--consumer', 'c'], 'cannot be used with'],
  ] as const)
    t.match(await shell.run([...command, ...flags]), { status: 2, stderr });
});

t.test('tail --feed prints and follows a feed, and never adds one', async (t) => {
  const tail = ['streams', 'tail', '--feed', 'carts/'];
  for (let run = 0; run < 2; run += 1)
    t.match(await shell.run(tail), { status: 1, stderr: "'carts/' has no feed" });
  await using streams = await Streams.open(node);
  await streams.feed('carts/');
  await shell.lines(
    'streams',
    'append',
    'carts/2',
    '--create',
    'application/json',
    '{"id": 12345678901234567890}',
    '2',
  );
  await streams.append('carts/1', Buffer.from('a\u001b\r\nb\n'), { expect: null });
  const lines = [
    'carts/2\t{"id":12345678901234567890}',
    'carts/2\t2',
    'carts/1\ta\\u001b',
    'carts/1\tb',
  ];
  t.same(await shell.lines(...tail, '--no-follow'), lines);
  t.same(await shell.lines(...tail, '-n', '1'), lines.slice(2));
  const objects = await shell.lines(...tail, '--no-follow', '--json');
  t.match(objects[0], '"messages":[{"id"');
  t.match(objects[0], '12345678901234567890');
  const last = JSON.parse(objects.at(-1) ?? '');
  t.match(last, { path: 'carts/1', time: /^\d{4}-/, base64: btoa('a\u001b\r\nb\n') });
  const follower = shell.start([...tail, '--from', last.position]);
  t.teardown(() => void follower.kill());
  await streams.append('carts/2', [3]);
  t.same((await new Printed(follower).match(/^carts.*/))[0], 'carts/2\t3');
  t.match(await shell.run([...tail, '--from', '17']), { stderr: 'position' });
});
