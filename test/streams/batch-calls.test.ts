/** The appends of one relayed call: the caller's batch is the command, and each append still has its own result. */
import type { Test } from 'tap';
import t from 'tap';
import { internal } from '../../client/internal.js';
import { BatchCall } from '../../streams/routing/batch-call.js';
import { decodeFrame, encodeFrame } from '../../streams/routing/relay-frames.js';
import type { Ticket } from '../../streams/state/stream-command.js';
import { ShardedCluster } from './sharded-cluster.js';
import { all, codeOf, json, messagesOf, request, text, textOf } from './simulated-streams.js';

const sharded = await ShardedCluster.start(1);
const { cluster, admin } = sharded;
const outside = await cluster.clock.run(sharded.outside('caller'));

function test(name: string, body: (t: Test) => Promise<void>): void {
  t.test(name, (t) => cluster.clock.run(body(t)));
}

const outcomesOf = (calls: Promise<unknown>[]) =>
  Promise.all(
    calls.map((call) =>
      call.then(
        () => 'ok',
        () => codeOf(call),
      ),
    ),
  );

test('the log has the bytes that the caller has encoded', async (t) => {
  const first = await Promise.all(
    ['same/1', 'same/2'].map((path) => outside.append(path, { n: 0 }, { expect: null })),
  );
  const sent: Buffer[] = [];
  sharded.delayOf = ({ payload }) => {
    const { tag, value } = decodeFrame(payload);
    if (tag === 'appendBatch') sent.push(Buffer.from((value as { bytes: Buffer }).bytes));
    return undefined;
  };
  const log = admin.log('_machines');
  const { end } = await log.end();
  const outcomes = await outcomesOf([
    outside.append('same/1', [{ n: 1 }, { n: 2 }], { expect: first[0]?.nextOffset ?? '' }),
    outside.append('same/missing', { n: 1 }),
    outside.append('same/2', { n: 1 }, { expect: null }),
    outside.append('same/3', { n: 1 }, { expect: null }),
  ]);
  sharded.delayOf = () => undefined;
  t.same(outcomes, ['ok', 'STREAM_NOT_FOUND', 'CONDITION_FAILED', 'ok']);
  t.same(await messagesOf(outside.read('same/1')), [{ n: 0 }, { n: 1 }, { n: 2 }]);
  const entries = await all(log.read({ from: end }));
  t.same(
    sent.map((command) => entries.filter(({ data }) => data.includes(command)).length),
    [1],
  );
});

test('an invalid body fails alone, also if the reply is lost', async (t) => {
  await outside.create('mixed', json);
  let losses = 1;
  sharded.losesReply = ({ right }) => right === 'append' && losses-- > 0;
  const post = (body: string) =>
    request(outside, 'mixed', {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/json' },
    });
  const responses = await Promise.all(['1', '2,3', '[]', ' [4, 5] '].map(post));
  t.same([losses < 1, ...responses.map(({ status }) => status)], [true, 204, 400, 400, 204]);
  t.same(await messagesOf(outside.read('mixed')), [1, 4, 5]);
});

test('appends that need a lookup keep their order and their conditions', async (t) => {
  await outside.create('lookup/json', json);
  await outside.create('lookup/text', text);
  const { nextOffset: cut } = await outside.append('lookup/source', { n: 0 }, { expect: null });
  await outside.fork('lookup/source', 'lookup/fork');
  const outcomes = await outcomesOf([
    outside.append('lookup/json', '1'),
    outside.append('lookup/json', [2]),
    outside.append('lookup/json', 'no JSON'),
    outside.append('lookup/json', '[3]'),
    outside.append('lookup/text', 'a'),
    outside.append('lookup/fork', { n: 1 }, { expect: cut }),
  ]);
  t.same(outcomes, ['ok', 'ok', 'INVALID_ARGUMENT', 'ok', 'ok', 'ok']);
  t.same(await messagesOf(outside.read('lookup/json')), [1, 2, 3]);
  t.same(await messagesOf(outside.read('lookup/fork')), [{ n: 0 }, { n: 1 }]);
  t.equal(await textOf(outside.read('lookup/text')), 'a');
});

test('a malformed batch is refused, and the streams continue', async (t) => {
  await outside.create('intact', text);
  const ticket: Ticket = ['0123456789abcdef', 1];
  const append = {
    command: { op: 'append', path: 'intact', closes: false, ...text },
    bytes: Buffer.from('x'),
  } as const;
  const valid = new BatchCall([append, append], ticket).command.toString();
  const relay = async (command: string) => {
    const payload = encodeFrame({
      tag: 'appendBatch',
      value: { bytes: Buffer.from(command) },
      ticket,
    });
    const call = { node: 'n1', service: 'streams', right: 'append', payload } as const;
    return decodeFrame(await admin[internal].relay(call));
  };
  for (const [from, to] of [
    ['"version":1', '"version":2'],
    ['"op":"batch"', '"op":"delete"'],
    ['"op":"batch"', '"op":"batch","ticket":["0123456789abcdef",1]'],
    ['"settings":[', '"settings":[null,'],
    ['}],"items"', '},null],"items"'],
    ['"closes"', '"op":"other","closes"'],
    ['["intact",1,0,0]', '[7,1,0,0]'],
    ['["intact",1,0,0]', '["intact",9,0,0]'],
    ['["intact",1,0,0]', '["intact",1,5,0]'],
    ['["intact",1,0,0]', '["intact",1,0,"0"]'],
    ['0123456789abcdef', 'another/session'],
    ['\n', ''],
  ] as const) {
    t.has(
      await relay(valid.replace(from, to)),
      { tag: 'error', value: { code: 'BAD_FRAMING' } },
      to,
    );
  }
  t.equal((await relay(valid)).tag, 'result');
  t.equal(await textOf(outside.read('intact')), 'xx');
});
