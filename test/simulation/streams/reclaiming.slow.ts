/** What the store of the streams keeps and removes, compared with a model that keeps everything. */
import assert from 'node:assert/strict';
import t from 'tap';
import { systemClock } from '../../../common/system.js';
import { encodeBatch } from '../../../streams/state/append-batch.js';
import { extentIn } from '../../../streams/state/extents.js';
import { groupsIn } from '../../../streams/state/groups.js';
import { marksPerLimit } from '../../../streams/state/retention.js';
import { sharedRangesMax } from '../../../streams/state/shared-ranges.js';
import { limitsVersion } from '../../../streams/state/stream-command.js';
import { readBytes } from '../../../streams/state/stream-page.js';
import type { Limits, StreamRecord } from '../../../streams/state/stream-record.js';
import { streamAt } from '../../../streams/state/stream-record.js';
import { sweepCommand } from '../../../streams/state/sweep.js';
import { HotData } from '../../../streams/tiering/hot-data.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import { pagesOf } from '../../streams/tiered-cluster.js';
import { LocalStreams } from '../../streams/local-streams.js';
import { paths } from '../../streams/random-commands.js';

const contentType = 'text/plain';
const create = (path: string) => ({ op: 'create', path, contentType, isClosed: false }) as const;
const append = (path: string) => ({ op: 'append', path, contentType, closes: false }) as const;

function recordOf({ store }: LocalStreams, path: string): StreamRecord {
  const stream = streamAt(store, path);
  assert.ok(stream !== undefined, `${path} exists`);
  return stream;
}

interface Appended {
  readonly end: number;
  readonly timeMs: number;
  readonly text: string;
}

interface Modelled extends Limits {
  start: number;
  /** Those that end after the start. */
  appends: Appended[];
}

const tailOf = ({ start, appends }: Modelled): number => appends.at(-1)?.end ?? start;

/** Random appends, forks, trims and pauses on streams with limits. */
class LimitsRun {
  dropped = 0;
  readonly #streams: LocalStreams;
  readonly #dice: Dice;
  readonly #isTiered: boolean;
  readonly #models = new Map<string, Modelled>();
  #count = 0;

  constructor(streams: LocalStreams, dice: Dice, isTiered: boolean) {
    this.#streams = streams;
    this.#dice = dice;
    this.#isTiered = isTiered;
  }

  step(): void {
    const { below, pick } = this.#dice;
    const streams = this.#streams;
    streams.timeMs += below(pick([2, 50, 50, 50, 500, below(10) === 0 ? 20_000 : 1]));
    if (streams.sweep() > 0) this.#check();
    else this.#checkLimits();
    const [path, model] = this.#models.size === 0 ? [] : pick([...this.#models]);
    const kind = below(40);
    if (path === undefined || model === undefined || (kind === 0 && this.#models.size < 4))
      this.#create();
    else if (kind < 3 && this.#models.size < 4) this.#fork(path, model);
    else if (kind === 3 && below(3) === 0) {
      streams.apply({ op: 'delete', path });
      this.#models.delete(path);
    } else if (kind === 4) {
      model.start = pick([model.start, ...model.appends.map(({ end }) => end)]);
      const trimBefore = streams.offsetAt(path, model.start);
      const { id, start } = recordOf(streams, path);
      streams.apply({
        ...append(path),
        trimBefore,
        resolved: { id, start, position: model.start },
      });
    } else if (kind < 9 && this.#isTiered) streams.pack(path);
    else this.#append(path, model);
    this.#check();
  }

  #create(): void {
    const { pick } = this.#dice;
    const maxBytes = pick([undefined, 1, 100, 3000, 20_000, 200_000]);
    const limits = {
      maxBytes,
      maxAgeSeconds: pick([maxBytes === undefined ? 30 : undefined, 1, 10]),
    };
    const path = `s${(this.#count += 1)}`;
    this.#streams.apply({ ...create(path), ...limits });
    this.#models.set(path, { ...limits, start: 0, appends: [] });
  }

  #fork(source: string, model: Modelled): void {
    const position = this.#dice.pick([
      model.start,
      tailOf(model),
      ...model.appends.map(({ end }) => end),
    ]);
    const { id, start } = recordOf(this.#streams, source);
    const path = `s${(this.#count += 1)}`;
    this.#streams.apply({ ...create(path), source, resolved: { id, start, position } });
    this.#models.set(path, {
      ...model,
      appends: model.appends.filter(({ end }) => end <= position),
    });
  }

  #append(path: string, model: Modelled): void {
    const { below, pick } = this.#dice;
    const { maxBytes = Infinity } = model;
    const texts = Array.from({ length: pick([1, 1, 20]) }, () => {
      const length = 1 + below(pick([2, 30, 30, 300, 5000, below(30) === 0 ? 150_000 : 2]));
      return ''.padEnd(length, `${below(1e6)} `);
    });
    const batch = texts.map((text) => ({ command: append(path), bytes: Buffer.from(text) }));
    assert.deepEqual(
      this.#streams.applyEntry(encodeBatch(batch)).replies?.map(({ code }) => code),
      texts.map(({ length }) => (length > maxBytes ? 'ENTRY_TOO_LARGE' : 'DONE')),
    );
    const { timeMs } = this.#streams;
    for (const text of texts.filter(({ length }) => length <= maxBytes))
      model.appends.push({ end: tailOf(model) + text.length, timeMs, text });
  }

  #check(): void {
    this.#checkLimits();
    for (const [path, { appends }] of this.#models) {
      const stream = recordOf(this.#streams, path);
      assert.equal(
        readBytes(this.#streams.data, stream, stream.start, stream.tail).toString('latin1'),
        appends.map(({ text }) => text).join(''),
      );
    }
  }

  #checkLimits(): void {
    const { timeMs } = this.#streams;
    for (const [path, model] of this.#models) {
      const { appends, maxBytes = Infinity, maxAgeSeconds = Infinity } = model;
      const stream = recordOf(this.#streams, path);
      const tail = tailOf(model);
      const boundaries = [model.start, ...appends.map(({ end }) => end)];
      const fitting = boundaries.find((each) => tail - each <= maxBytes) ?? tail;
      const aged = (ageMs: number): number =>
        appends.findLast((each) => each.timeMs + ageMs <= timeMs)?.end ?? 0;
      const slack = this.#isTiered && maxBytes < Infinity ? maxBytes / marksPerLimit : 0;
      const lowest = Math.max(fitting, aged(maxAgeSeconds * 1000 * (1 + 1 / marksPerLimit)));
      const highest = Math.max(fitting + slack, aged(maxAgeSeconds * 1000));
      assert.ok(stream.start >= lowest, `${path} starts at ${stream.start}, before ${lowest}`);
      assert.ok(stream.start <= highest, `${path} starts at ${stream.start}, after ${highest}`);
      assert.ok(boundaries.includes(stream.start), 'whole appends are dropped');
      assert.ok((stream.marks?.length ?? 0) <= 2 * (marksPerLimit + 2), 'marks are bounded');
      this.dropped += stream.start - model.start;
      model.start = stream.start;
      model.appends = appends.filter(({ end }) => end > stream.start);
      assert.equal(stream.tail, tail);
    }
  }
}

for (const isTiered of [false, true]) {
  t.test(
    `limits drop what the model drops, ${isTiered ? 'with' : 'without'} tiering`,
    async (t) => {
      for (const seed of seeds(4, 12)) {
        const run = new LimitsRun(
          await LocalStreams.open(limitsVersion),
          diceOf(seededRandom(seed)),
          isTiered,
        );
        for (let step = 0; step < 600; step += 1) run.step();
        t.ok(run.dropped > 0, `seed ${seed}`);
      }
    },
  );
}

t.test('a size limit keeps a short append that follows a long, tiered one', async (t) => {
  const streams = await LocalStreams.open(limitsVersion);
  streams.apply({ ...create('s'), maxBytes: 16_000 });
  const add = (text: string) =>
    streams.applyEntry(encodeBatch([{ command: append('s'), bytes: Buffer.from(text) }]));
  add('x'.repeat(100));
  add('y'.repeat(15_950));
  streams.pack('s');
  add('z'.repeat(100));
  t.has(recordOf(streams, 's'), { start: 16_050, tail: 16_150 });
});

/** Throws if a chunk that a stream needs is missing. */
function readAll(streams: LocalStreams): void {
  for (const [, stream] of streams.store.entries<StreamRecord>({ prefix: 'stream/' })) {
    if (!stream.isGone)
      assert.equal(pagesOf(streams.data, stream).join('').length, stream.tail - stream.start);
  }
}

function deleteAll(streams: LocalStreams): void {
  for (const path of paths) streams.apply({ op: 'delete', path });
  for (const { name, token } of groupsIn(streams.store))
    streams.apply({ op: 'group', action: 'delete', name, token });
  streams.apply({ op: 'bind', prefix: 'other/', isBound: false });
  streams.sweep();
}

t.test('after any use, deleting everything leaves the keys of a new store', async (t) => {
  for (const seed of seeds(4, 12)) {
    const streams = await LocalStreams.open(limitsVersion);
    const step = streams.churn(diceOf(seededRandom(seed)));
    for (let count = 0; count < 1500; count += 1) {
      step();
      if (count % 25 === 0) readAll(streams);
    }
    deleteAll(streams);
    t.same(streams.keys, ['groups-deleted', 'tiering'], `seed ${seed}`);
  }
});

t.test('so does a store that was upgraded while in use, once its TTLs have passed', async (t) => {
  for (const seed of seeds(4, 12)) {
    const streams = await LocalStreams.open(3);
    const step = streams.churn(diceOf(seededRandom(seed)));
    for (let count = 0; count < 600; count += 1) {
      if (count === 400) streams.version = limitsVersion;
      step();
      if (count % 10 === 0) readAll(streams);
    }
    deleteAll(streams);
    streams.timeMs += 2e9;
    streams.sweep();
    t.same(streams.keys, ['groups-deleted', 'tiering'], `seed ${seed}`);
  }
});

t.test('a fork keeps only the data that it reads', async (t) => {
  const streams = await LocalStreams.open(limitsVersion);
  const fill = (path: string, count: number): void => {
    for (let i = 0; i < count; i += 1) streams.apply(append(path), 'x'.repeat(5000));
  };
  streams.apply({ ...create('source'), maxBytes: 10_000 });
  fill('source', 10);
  streams.apply({ ...create('fork'), source: 'source' });
  fill('source', 100);
  t.equal(streams.streamBytes, 20_000);
  streams.pack('source');
  const chunks = [...streams.store.entries<Buffer>({ prefix: 'data/' })].filter(([key]) =>
    key.includes('@'),
  );
  t.same(
    chunks.map(([, value]) => extentIn(value)?.streamBytes),
    [10_000, 10_000],
    'both parts are tiered',
  );
  streams.apply({ op: 'delete', path: 'source' });
  t.equal(streams.streamBytes, 10_000);
  fill('fork', 2);
  t.equal(streams.streamBytes, 10_000, 'the fork has dropped what it inherited');
  readAll(streams);
});

t.test('an append after a complete trim does not extend a chunk that a fork keeps', async (t) => {
  const streams = await LocalStreams.open(limitsVersion);
  streams.apply(create('source'), 'shared');
  streams.apply({ ...create('fork'), source: 'source' });
  streams.apply(append('source'), 'x'.repeat(5000));
  streams.apply({
    ...append('source'),
    trimBefore: streams.offsetAt('source', 5006),
  });
  streams.apply(append('source'), 'new');
  t.same(
    ['source', 'fork'].map((path) => pagesOf(streams.data, recordOf(streams, path))),
    [['new'], ['shared']],
  );
});

t.test('removed data does not count as waiting for tiering', async (t) => {
  const streams = await LocalStreams.open(limitsVersion);
  streams.apply(create('source'), 'shared');
  streams.apply({ ...create('fork'), source: 'source' });
  streams.apply(append('source'), 'x'.repeat(5000));
  streams.apply({ op: 'delete', path: 'source' });
  const hot = new HotData(streams.store, systemClock, 1, new AbortController().signal);
  t.equal((await hot.scan()).length, 1);
  streams.pack('source');
  t.same(await hot.scan(), []);
});

t.test('with too many forks, trimmed data stays until there are fewer', async (t) => {
  const streams = await LocalStreams.open(limitsVersion);
  streams.apply({ ...create('source'), maxBytes: 5000 });
  for (let i = 0; i <= sharedRangesMax; i += 1) {
    streams.apply(append('source'), 'x'.repeat(5000));
    streams.apply({ ...create(`fork/${i}`), source: 'source' });
  }
  for (let i = 0; i < 10; i += 1) streams.apply(append('source'), 'x'.repeat(5000));
  readAll(streams);
  streams.apply({ op: 'delete', path: 'fork/0' });
  t.equal(streams.streamBytes, (sharedRangesMax + 1) * 5000);
  readAll(streams);
});

t.test('deleting the slowest group completes the trim of another', async (t) => {
  const streams = await LocalStreams.open(limitsVersion);
  for (const name of ['slow', 'queue']) {
    const settings = {
      prefix: '',
      onFailure: 'park',
      trim: name === 'queue',
      skipsExisting: true,
    } as const;
    streams.apply({ op: 'group', action: 'create', name, token: name, ...settings });
  }
  streams.apply(create('jobs'), 'job');
  const work = {
    op: 'work',
    name: 'queue',
    token: 'queue',
    worker: 1,
    leaseMs: 1000,
    attemptsMax: 3,
    claims: 1,
    takesSuspect: false,
  } as const;
  const { fence = '', claims = [] } = streams.apply({ ...work, settlements: [] }).work ?? {};
  const settlements = claims.map(
    ({ key }) => ({ key, fence, outcome: 'release', position: 3, attempts: 0 }) as const,
  );
  streams.apply({ ...work, settlements });
  t.equal(streams.streamBytes, 3);
  streams.apply({ op: 'group', action: 'delete', name: 'slow', token: 'slow' });
  t.equal(streams.streamBytes, 0);
});

t.test('one command removes many small streams, or a bounded part of a large one', async (t) => {
  const streams = await LocalStreams.open(limitsVersion);
  for (let i = 0; i < 5000; i += 1) streams.apply({ ...create(`s${i}`), ttlSeconds: 1 }, 'x');
  streams.timeMs += 2000;
  t.same([streams.sweep(), streams.keys], [40, []]);
  streams.apply(create('large'));
  for (let i = 0; i < 16; i += 1) streams.apply(append('large'), Buffer.alloc(2 ** 20));
  streams.apply({ op: 'delete', path: 'large' });
  streams.apply(sweepCommand);
  t.equal(streams.streamBytes, 8 * 2 ** 20);
});

t.test('apply rejects invalid limits that bypass a gateway', async (t) => {
  const streams = await LocalStreams.open(limitsVersion);
  for (const limits of [
    { maxBytes: 0 },
    { maxBytes: 1.5 },
    { maxAgeSeconds: -1 },
    { maxAgeSeconds: 1e10 },
  ])
    t.equal(streams.apply({ ...create('a'), ...limits }).reply.code, 'INVALID_ARGUMENT');
  t.equal(streams.apply({ ...create('a'), maxBytes: 2 }, 'abc').reply.code, 'ENTRY_TOO_LARGE');
  t.same(streams.keys, []);
});
