import t from 'tap';
import { printable } from '../../common/printable.js';
import { Machine, Streams } from '../../index.js';
import type { Sent } from '../../machine/command.js';
import { CommandCodec } from '../../machine/command.js';
import { decodeEntry, isRecord, lineOf } from '../../streams/entry-decoder.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { fc, runs } from '../support/seeds.js';
import { appendRecord, machineLog } from '../support/machine-log.js';

const numRuns = runs(300, 20_000);
const bytes = fc.uint8Array().map((array) => Buffer.from(array));
const kinds = ['command', 'begin', 'piece', 'end', 'skip', 'upgrade', 'compare', 'digest'] as const;

function recordOf(machine: string, data: Buffer, kind: Sent['kind'] = 'command'): Buffer {
  return new CommandCodec(machine).encode({ kind, session: Buffer.alloc(8), number: 1, data });
}

const linesOf = (entry: Buffer): string[] | undefined => decodeEntry(entry)?.map(lineOf);

t.test('what streams and machines write is described', async (t) => {
  const node = (await EmbeddedCluster.start(t, 1)).node('n1');
  await using client = node.client();
  await using streams = await Streams.open(node, { directory: null });
  await using machine = await Machine.open(node, { name: 'my counter', apply: () => 0 });
  await appendRecord(client, 'LLm1 is plain text');
  await streams.create('orders', { contentType: 'application/json', ttlSeconds: 60 });
  const producer = { id: 'shop', epoch: 0, sequence: 0 };
  const { nextOffset } = await streams.append('orders', [{ item: 'tea' }, 2], { producer });
  await streams.consumer('orders', 'billing').save(nextOffset);
  await Promise.all([3, 4, 5].map((value) => streams.append('orders', [value])));
  await streams.appendAll([
    { path: 'orders', data: [6] },
    { path: 'new', data: [7], expect: null },
  ]);
  await streams.create('blob');
  await streams.append('blob', Buffer.alloc(2048), { close: true });
  await streams.delete('blob');
  await machine.submit('add\n\u001b[2J');
  await machine.snapshot();
  const lines: string[] = [];
  for await (const { data } of machineLog(client).read())
    lines.push(...(linesOf(data) ?? [data.toString()]));
  t.same(
    lines.filter((line) => !line.includes('snapshot-piece')),
    [
      '[streams: upgrade version=2]',
      '[streams: upgrade version=3]',
      '[streams: upgrade version=4]',
      '[streams: upgrade version=5]',
      '[streams: upgrade version=6]',
      '[streams: upgrade version=7]',
      '[streams: upgrade version=8]',
      'LLm1 is plain text',
      '[streams: create orders contentType=application/json ttlSeconds=60]',
      '[streams: append orders producer=shop epoch=0 sequence=0] [{"item":"tea"},2]',
      '[streams: consumer orders name=billing position=17]',
      '[streams: append orders] [3]',
      '[streams: append orders] [4]',
      '[streams: append orders] [5]',
      '[streams: append orders atomic=1/2] [6]',
      '[streams: append new expect=null atomic=2/2] [7]',
      '[streams: create blob]',
      '[streams: append blob close=true] (binary, 2 KiB)',
      '[streams: delete blob]',
      '["my counter": command] add\\n\\u001b[2J',
      '["my counter": snapshot-begin]',
      '["my counter": snapshot-end]',
    ],
  );
});

t.test('records of later versions are still recognized', async (t) => {
  const entry = recordOf('m', Buffer.alloc(0));
  entry['LLm1'.length + 2] = 99;
  t.same(linesOf(entry), ['[m: unknown bytes=19]']);
  const ofStreams = (text: string) => linesOf(recordOf('streams', Buffer.from(text)));
  t.same(ofStreams('{"version":9}\n'), ['[streams: command] {"version":9}\\n']);
  t.same(ofStreams('{"version":1,"op":"new","path":"a] b"}\nx'), ['[streams: new "a] b"] x']);
});

t.test('an append keeps its path and data', async (t) => {
  const property = fc.property(fc.string({ unit: 'binary' }), bytes, (path, data) => {
    const command = encodeCommand({ op: 'append', path, closes: false }, data);
    const [first, ...others] = decodeEntry(recordOf('streams', command)) ?? [];
    return first?.path === path && first.data.equals(data) && others.length === 0;
  });
  t.doesNotThrow(() => fc.assert(property, { numRuns }));
});

t.test('any entry decodes to printable lines, or is no record', async (t) => {
  const ops = ['create', 'append', 'consumer', 'checkpoint', 'bind', 'route', 'pack', 'touch'];
  const fields = 'path contentType expiresMs producer name checkpoint prefix route items isClosed';
  const value = fc.jsonValue({ maxDepth: 2, stringUnit: 'binary' });
  const command = fc
    .tuple(
      fc.oneof(fc.constantFrom(...ops), value),
      fc.dictionary(fc.constantFrom(...fields.split(' ')), value),
      bytes,
    )
    .map(([op, rest, data]) => {
      const line = `${JSON.stringify({ version: 1, op, ...rest })}\n`;
      return recordOf('streams', Buffer.concat([Buffer.from(line), data]));
    });
  const name = fc.oneof(fc.constant('streams'), fc.string({ unit: 'binary', minLength: 1 }));
  const record = fc.oneof(
    command,
    fc.tuple(name, bytes, fc.constantFrom(...kinds)).map((parts) => recordOf(...parts)),
  );
  const damaged = fc
    .tuple(record, fc.nat(), fc.nat(255), fc.boolean())
    .map(([entry, at, byte, isCut]) => {
      if (isCut) return entry.subarray(0, at % entry.length);
      entry[at % entry.length] = byte;
      return entry;
    });
  const property = fc.property(fc.oneof(record, damaged, bytes), (entry) => {
    const lines = linesOf(entry);
    if (!isRecord(entry)) return lines === undefined;
    return (
      lines !== undefined && lines.length > 0 && lines.every((line) => printable(line) === line)
    );
  });
  t.doesNotThrow(() => fc.assert(property, { numRuns }));
});
