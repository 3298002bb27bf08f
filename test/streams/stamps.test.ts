/** The checks and times of appends, and the order of a feed that is added after them. */
import assert from 'node:assert/strict';
import t from 'tap';
import type { Client, Delivery } from '../../index.js';
import { Machine, Streams } from '../../index.js';
import { applyCommand } from '../../streams/state/apply.js';
import { checkDigits, parseCheck, stampOf } from '../../streams/state/stamps.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import { issuedOffset, pointOf } from '../../streams/state/stream-offsets.js';
import { isJson, offsetToken, padded, streamAt } from '../../streams/state/stream-record.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { LocalStreams } from './local-streams.js';
import { paths } from './random-commands.js';
import { all, codeOf, json, messagesOf, request, simulated } from './simulated-streams.js';

const isNew = { expect: null };
const hasCheck = /^\d{16}_\d{16}_[\da-f]{12}$/;

/** Writes as the previous machine version did, and returns the offset after each append. */
async function writeUnstamped(client: Client, appends: [path: string, message: number][]) {
  const options = { name: 'streams', apply: applyCommand, version: 7 };
  await using machine = await Machine.open(client, options);
  const offsets: string[] = [];
  for (const [path, message] of appends) {
    const isFirst = streamAt(machine.store, path) === undefined || undefined;
    const command = { op: 'append', path, closes: false, isFirst, ...json } as const;
    const { reply } = await machine.submit(encodeCommand(command, Buffer.from(`${message},`)));
    const digits = [reply.stream?.id, reply.stream?.tail].map((each) =>
      `${each}`.padStart(16, '0'),
    );
    offsets.push(digits.join('_'));
  }
  return offsets;
}

t.test('a check has twelve digits, and depends on the place, the time and the writer', (t) => {
  const { below } = diceOf(seededRandom(1));
  const checks = new Set<number>();
  for (let i = 0; i < 300; i += 1) {
    const source = { logTag: below(2 ** 20), timeMs: 1.8e12 + below(1e9), salt: below(2 ** 31) };
    const place = 1 + below(2 ** 30);
    for (const { check } of [
      stampOf(source, place),
      stampOf(source, place + 1),
      stampOf(source, place + 2 ** 36),
      stampOf({ ...source, timeMs: source.timeMs + 1 }, place),
      stampOf({ ...source, salt: source.salt + 1 }, place),
    ]) {
      assert.match(checkDigits(check), /^[\da-f]{12}$/);
      assert.equal(parseCheck(checkDigits(check)), check);
      checks.add(check);
    }
  }
  t.equal(checks.size, 1500);
  t.end();
});

t.test('an offset has the digits of any id, position and check', (t) => {
  const powers = Array.from({ length: 16 }, (_, exponent) => 10 ** exponent);
  const numbers = [...powers, 9e15, 2 ** 31, 2 ** 32, 2 ** 53 - 1].flatMap((each) => [
    each - 1,
    each,
  ]);
  const checks = [
    undefined,
    0,
    2 ** 24 - 1,
    2 ** 24,
    0x0123_4567_89ab,
    0xfedc_ba98_7654,
    2 ** 48 - 1,
  ];
  const cases = numbers.flatMap((id, index) =>
    checks.map((check) => ({ id, position: numbers.at(-1 - index) ?? 0, check })),
  );
  t.same(
    cases.map((each) => offsetToken(each, each)),
    cases.map(({ id, position, check }) => {
      const suffix = check === undefined ? '' : `_${check.toString(16).padStart(12, '0')}`;
      return `${padded(id)}_${padded(position)}${suffix}`;
    }),
  );
  t.end();
});

t.test(
  'each place keeps its offset through an upgrade, trims, limits, forks and tiering',
  async (t) => {
    let compared = 0;
    for (const seed of [1, 2, 3]) {
      const streams = await LocalStreams.open(7);
      const step = streams.churn(diceOf(seededRandom(seed)));
      const known = new Map<number, Map<number, string>>();
      for (let count = 0; count < 700; count += 1) {
        if (count === 100) streams.version = 8;
        step();
        for (const stream of paths.flatMap((path) => streamAt(streams.store, path) ?? [])) {
          if (stream.isGone) continue;
          const { id, start, tail, source } = stream;
          const inherited = source && known.get(streamAt(streams.store, source.path)?.id ?? 0);
          const shared = [...(inherited ?? [])].filter(([at]) => at <= (source?.cut ?? 0));
          const offsets = known.get(id) ?? new Map(shared);
          known.set(id, offsets);
          for (const position of [start, tail, ...[...offsets.keys()].slice(-4)]) {
            if (position < start) continue;
            const offset = issuedOffset(streams.data, stream, position);
            compared += Number(offsets.has(position) && hasCheck.test(offset));
            assert.equal(offset, offsets.get(position) ?? offset, `seed ${seed}, step ${count}`);
            offsets.set(position, offset);
            if (!isJson(stream.contentType))
              assert.equal(pointOf(streams.data, stream, offset).position, position);
          }
        }
      }
    }
    t.ok(compared > 10_000, `${compared} offsets were compared`);
  },
);

t.test(
  'reads, deliveries, consumers, dead letters and feeds agree on offsets and times',
  simulated(async (t, { open, pause, admin }) => {
    const streams = await open({ hotBytes: 1 });
    await Streams.enableTiering(admin);
    const feed = await streams.feed('');
    const { nextOffset: first } = await streams.create('source', { content: [0] });
    await streams.fork('source', 'a');
    const offsets = [first];
    for (const n of [1, 2, 3]) {
      offsets.push((await streams.append('a', [n])).nextOffset);
      await pause(5000);
    }
    for (const offset of offsets) t.match(offset, hasCheck);
    const chunks = await all(streams.read('a', { from: first, perAppend: true }));
    const expected = chunks.map(({ time }, i) => [offsets[i], offsets[i + 1], time]);
    t.same(
      chunks.map(({ nextOffset }) => nextOffset),
      offsets.slice(1),
    );
    t.ok(Number(chunks[1]?.time) - Number(chunks[0]?.time) >= 5000);
    const entries = (await all(feed.read())).slice(1);
    t.same(
      entries.map(({ nextOffset, time }, i) => [offsets[i], nextOffset, time]),
      expected,
    );

    await streams.consumer('a', 'c').save(offsets[1] ?? '');
    const delivered: unknown[] = [];
    const options = {
      prefix: 'a',
      trim: true,
      attempts: 1,
      onFailure: 'skip',
      onError() {},
    } as const;
    const worker = await streams.consume('g', options, ({ offset, nextOffset, time }: Delivery) => {
      if (delivered.push([offset, nextOffset, time]) === 1) throw new Error('no');
    });
    await pause(5000);
    t.has(await streams.inspect('a'), {
      firstOffset: offsets[3],
      consumers: [{ offset: offsets[1] }],
    });
    await streams.delete('a');
    t.has(await all(streams.groups.failures('g')), [{ offset: first }]);
    await streams.groups.retry('g', { offset: first });
    await pause(5000);
    await worker.close();
    t.same(delivered, [...expected, expected[0]]);
  }),
);

t.test(
  'earlier data keeps its offsets, and an offset without a check fails for later data',
  simulated(async (t, { open, admin }) => {
    const old = await writeUnstamped(admin, [
      ['a', 1],
      ['a', 2],
    ]);
    const streams = await open();
    const { nextOffset } = await streams.append('a', [3], { expect: old[1] ?? '' });
    await streams.append('a', [4]);
    const chunks = await all(streams.read('a', { perAppend: true, to: nextOffset }));
    t.same(
      chunks.map((each) => each.nextOffset),
      [...old, nextOffset],
    );
    t.same(
      chunks.map(({ time }) => time instanceof Date),
      [false, false, true],
    );
    t.same(await messagesOf(streams.read('a', { from: old[0] })), [2, 3, 4]);
    for (const from of [nextOffset.slice(0, 33), `${old[0]}${nextOffset.slice(33)}`]) {
      t.equal(await codeOf(all(streams.read('a', { from }))), 'HISTORY_CHANGED');
      t.equal((await request(streams, `a?offset=${from}`)).status, 410);
      t.equal(await codeOf(streams.trim('a', from)), 'HISTORY_CHANGED');
      t.equal(await codeOf(streams.fork('a', 'b', { at: from })), 'HISTORY_CHANGED');
    }
  }),
);

t.test(
  'a late feed has appends without a stamp by stream, and then all in commit order',
  simulated(async (t, { open, admin, pause }) => {
    await writeUnstamped(admin, [
      ['b', 2],
      ['a', 1],
      ['b', 3],
    ]);
    const streams = await open();
    await streams.append('b', [4]);
    await pause(60_000);
    await streams.append('c', [5], isNew);
    await streams.append('a', [6]);
    const feed = await streams.feed('');
    await streams.append('b', [7]);
    t.same(await messagesOf(feed.read()), [1, 2, 3, 4, 5, 6, 7]);
    t.same(await messagesOf(feed.read({ since: '30s' })), [5, 6, 7]);
    t.same(await messagesOf(feed.read({ last: 5 })), [3, 4, 5, 6, 7]);
    const positions = (await all(feed.read())).map(({ position }) => position);
    t.same(positions.toSorted(), positions);
    await streams.trim('b', 'end');
    t.equal(
      await codeOf(all(feed.read({ from: positions[0], to: positions[1] }))),
      'OFFSET_TRIMMED',
    );
    const [{ position: from } = { position: '' }] = await all(feed.read());
    t.same(await messagesOf(feed.read({ from })), [5, 6]);
  }),
);

t.test(
  'gateways that index a late feed at once, beside appends and deletions, agree on its order',
  simulated(async (t, { open }) => {
    const [one, other] = [await open(), await open()];
    const names = Array.from({ length: 50 }, (_, i) => `s/${i}`);
    await Promise.all(names.map((path) => one.create(path, json)));
    const early = await one.feed('s');
    const write = (round: number) => Promise.all(names.map((path) => one.append(path, [round])));
    for (let round = 0; round < 40; round += 1) await write(round);
    const feeds = [await one.feed('s/'), await other.feed('s/')];
    const reading = Promise.all(feeds.map((feed) => all(feed.read())));
    await write(40);
    await one.delete('s/7');
    await reading;
    const linesOf = async (feed = early) =>
      (await all(feed.read())).map(({ path, nextOffset, time, messages }) =>
        [path, nextOffset, Number(time), messages].join(),
      );
    const expected = await linesOf();
    t.equal(expected.length, 41 * 49);
    for (const feed of feeds) t.same(await linesOf(feed), expected);
  }),
);
