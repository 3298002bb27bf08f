/** Feeds and saved offsets against a plain array, through appends, forks, trims, deletions, expiry, tiering and restores. */
import assert from 'node:assert/strict';
import t from 'tap';
import { internal } from '../../../client/internal.js';
import type { Feed, FeedEntry, FeedReadOptions } from '../../../index.js';
import { LogLogError, Streams } from '../../../index.js';
import { appendsInChunk } from '../../../streams/state/chunk-format.js';
import { entriesIn } from '../../../streams/state/feed-entries.js';
import { backUp, restore, startAlone } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import type { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { all, codeOf, request } from '../../streams/simulated-streams.js';
import { extentsIn, tieredCluster } from '../../streams/tiered-cluster.js';
import { seeds } from '../../support/seeds.js';

const prefix = 'orders/';
const paths = ['orders/1', 'orders/10', 'orders/2', 'orders/a@b', 'orders/z', 'order', 'other/1'];

interface Append {
  /** Unique in a run, also across restores. */
  readonly serial: number;
  readonly path: string;
  readonly text: string;
  readonly nextOffset: string;
  readonly isEarlier: boolean;
}

interface Model {
  /** What has not been removed, in commit order. */
  appends: Append[];
  /** The serial of every append of this history. */
  serials: Set<number>;
  /** The time at which each stream expires. */
  streams: Map<string, number>;
  /** The last serial when each stream was created. */
  createdAt: Map<string, number>;
  /** Each trimmed append, with the serial of its trim. `isRemoved` is set once its stream is gone. */
  trimmed: { serial: number; path: string; trim: number; isRemoved: boolean }[];
  /** The serial of the feed; 0 while there is none. */
  feed: number;
}

interface Seen extends Append {
  readonly position: string;
  readonly feed: number;
  /** The last serial when it was first read. */
  readonly readAt: number;
}

class Run {
  model: Model = {
    appends: [],
    serials: new Set(),
    streams: new Map(),
    createdAt: new Map(),
    trimmed: [],
    feed: 0,
  };
  readonly counts = {
    lostOffsets: 0,
    lostPositions: 0,
    resumed: 0,
    gaps: 0,
    earlier: 0,
    extents: 0,
  };
  readonly #cluster: SimulatedCluster;
  readonly #dice: Dice;
  readonly #gateways: Streams[];
  readonly #written: Append[] = [];
  readonly #seen = new Map<string, Seen>();
  #serial = 0;

  constructor(cluster: SimulatedCluster, dice: Dice, gateways: Streams[]) {
    this.#cluster = cluster;
    this.#dice = dice;
    this.#gateways = gateways;
  }

  get #streams(): Streams {
    return this.#dice.pick(this.#gateways);
  }

  pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.clock.after(delayMs, resolve));
  }

  async change(): Promise<void> {
    const { below, pick } = this.#dice;
    const { model } = this;
    await this.expire(5000);
    const path = pick(paths);
    const kind = below(20);
    if (kind === 0 && model.feed === 0) return this.addFeed();
    if (kind === 1 && below(10) === 0) {
      await (await this.#streams.feed(prefix)).remove();
      model.feed = 0;
    } else if (!model.streams.has(path)) await this.#create(path);
    else if (kind === 2) {
      await this.#streams.delete(path);
      this.#forget(path);
    } else if (kind < 5) {
      const own = model.appends.filter((each) => each.path === path);
      const last = own[below(own.length + 1)];
      if (last === undefined) return;
      await this.#streams.trim(path, last.nextOffset);
      const trim = (this.#serial += 1);
      for (const { serial } of own.filter((each) => each.serial <= last.serial))
        model.trimmed.push({ serial, path, trim, isRemoved: false });
      model.appends = model.appends.filter(
        (each) => each.path !== path || each.serial > last.serial,
      );
    } else await this.#appendMany();
  }

  async addFeed(): Promise<void> {
    await this.#streams.feed(prefix);
    this.model.feed = this.#serial += 1;
    this.model.appends = this.model.appends.map((each) => ({ ...each, isEarlier: true }));
  }

  /** Waits for the streams that would expire within the margin, so that none does during a step. */
  async expire(marginMs: number): Promise<void> {
    for (let isDone = false; !isDone;) {
      isDone = true;
      for (const [path, expiresMs] of this.model.streams) {
        const leftMs = expiresMs - this.#cluster.clock.wallMs();
        if (leftMs > marginMs) continue;
        await this.pause(Math.max(0, leftMs) + 1000);
        this.#forget(path);
        isDone = false;
      }
    }
  }

  #forget(path: string): void {
    this.model.streams.delete(path);
    for (const each of this.model.trimmed) each.isRemoved ||= each.path === path;
    this.model.appends = this.model.appends.filter((each) => each.path !== path);
  }

  async #create(path: string): Promise<void> {
    const { below, pick } = this.#dice;
    const { streams } = this.model;
    const source = pick(paths);
    const expiresMs = below(4) === 0 ? this.#cluster.clock.wallMs() + 20_000 : Infinity;
    const lifetime = expiresMs < Infinity ? { expiresAt: new Date(expiresMs) } : {};
    const isFork = streams.get(source) === Infinity && below(2) === 0;
    const creating = isFork
      ? this.#streams.fork(source, path, lifetime)
      : expiresMs < Infinity
        ? this.#streams.create(path, { contentType: 'application/json', ...lifetime })
        : this.#append(this.#streams, path, 10, null);
    const code = await codeOf(creating);
    // The path of a deleted stream is taken while it has forks.
    if (code !== 'STREAM_CONFLICT') assert.equal(code, 'ok');
    if (code !== 'ok') return;
    streams.set(path, expiresMs);
    this.model.createdAt.set(path, this.#serial);
  }

  /** The appends of one gateway to different streams have no order, so concurrent ones go to one stream. */
  async #appendMany(): Promise<void> {
    const { below, pick } = this.#dice;
    const [count, lengthMax] = pick([
      [3, 5],
      [3, 5],
      [150, 5],
      [20, 3000],
      [2, 150_000],
    ] as const);
    const [streams, path] = [this.#streams, pick([...this.model.streams.keys()])];
    await Promise.all(
      Array.from({ length: 1 + below(count) }, () => this.#append(streams, path, below(lengthMax))),
    );
    this.model.appends.sort((a, b) => a.serial - b.serial);
  }

  async #append(streams: Streams, path: string, length: number, expect?: null): Promise<void> {
    const serial = (this.#serial += 1);
    const text = `${serial} ${'x'.repeat(length)}`;
    const { nextOffset } = await streams.append(path, [text], expect === null ? { expect } : {});
    const append = { serial, path, text, nextOffset, isEarlier: false };
    this.model.appends.push(append);
    this.model.serials.add(serial);
    this.#written.push(append);
  }

  get expected(): Append[] {
    return this.model.appends.filter(({ path }) => path.startsWith(prefix));
  }

  async check(): Promise<void> {
    await this.expire(15_000);
    await this.#checkOffsets();
    if (this.model.feed === 0) return;
    const feed = await this.#streams.feed<string>(prefix);
    const { expected } = this;
    const entries = await all(feed.read());
    assertSame(entries, expected, 'the whole feed');
    for (const [i, { position, time }] of entries.entries()) {
      const before = entries[i - 1];
      assert.ok(before === undefined || (before.position < position && before.time <= time));
      const seen = {
        ...(expected[i] as Append),
        position,
        feed: this.model.feed,
        readAt: this.#serial,
      };
      assert.equal(this.#seen.get(position)?.serial ?? seen.serial, seen.serial, 'no reuse');
      if (!this.#seen.has(position)) this.#seen.set(position, seen);
    }
    this.counts.earlier += expected.filter(({ isEarlier }) => isEarlier).length;
    for (let i = 0; i < 4 && entries.length > 0; i += 1) await this.#checkRange(feed, entries);
    for (let i = 0; i < 6 && this.#seen.size > 0; i += 1) await this.#checkResume(feed);
    this.counts.extents += extentsIn(gatewayOf(this.#streams)).length;
  }

  async #checkRange(feed: Feed<string>, entries: FeedEntry<string>[]): Promise<void> {
    const { below, pick } = this.#dice;
    const [{ position: from, time: since }, end] = [
      pick(entries),
      pick([pick(entries), undefined]),
    ];
    const [last, limit] = [1 + below(pick([3, 2000])), pick([undefined, 1 + below(200)])];
    const upTo = entries.filter(({ position }) => end === undefined || position <= end.position);
    const [start, wanted] = pick<[FeedReadOptions, FeedEntry<string>[]]>([
      [{ from }, upTo.filter(({ position }) => position > from)],
      [{ since }, upTo.filter(({ time }) => time >= since)],
      [{ last }, upTo.slice(-last)],
      [{ from: 'end' }, []],
    ]);
    const options = { ...start, to: end?.position, limit };
    const found = await all(feed.read(options));
    assert.deepEqual(
      positionsOf(found),
      positionsOf(wanted.slice(0, limit)),
      JSON.stringify(options),
    );
  }

  /** From a position that was read at any time before, whose append may be removed or lost. */
  async #checkResume(feed: Feed<string>): Promise<void> {
    const {
      position: from,
      serial,
      feed: serialOfFeed,
      readAt,
    } = this.#dice.pick([...this.#seen.values()]);
    if (serialOfFeed !== this.model.feed || !this.model.serials.has(serial)) {
      assert.equal(await codeOf(all(feed.read({ from }))), 'HISTORY_CHANGED');
      this.counts.lostPositions += Number(serialOfFeed === this.model.feed);
      return;
    }
    const gaps = this.model.trimmed.filter(
      (each) => each.path.startsWith(prefix) && each.serial > serial && each.trim > readAt,
    );
    const firstGap = Math.min(...gaps.flatMap((each) => (each.isRemoved ? [] : each.serial)));
    const wanted = this.expected.filter((each) => each.serial > serial);
    const found: FeedEntry<string>[] = [];
    try {
      for await (const entry of feed.read({ from })) found.push(entry);
      assert.equal(firstGap, Infinity, 'the read has passed a gap');
    } catch (error) {
      if (!(error instanceof LogLogError) || error.code !== 'OFFSET_TRIMMED') throw error;
      assert.ok(gaps.length > 0, 'the read has failed without a gap');
      assert.ok((wanted[found.length - 1]?.serial ?? 0) < firstGap, 'the read has failed too late');
      found.push(...(await all(feed.read({ from: error.position }))));
      this.counts.gaps += 1;
    }
    assertSame(found, wanted, 'a resumed read');
    this.counts.resumed += 1;
  }

  /** An offset continues where it was saved, or fails. */
  async #checkOffsets(): Promise<void> {
    const { appends, serials, streams } = this.model;
    for (const path of streams.keys()) {
      const offsets = appends.filter((each) => each.path === path).map((each) => each.nextOffset);
      assert.deepEqual(offsets, offsets.toSorted());
    }
    for (let i = 0; i < 10 && this.#written.length > 0; i += 1) {
      const { serial, path, nextOffset: from } = this.#dice.pick(this.#written);
      if (!streams.has(path)) continue;
      const read = () => all(this.#streams.read(path, { from, perAppend: true }));
      if (!serials.has(serial)) {
        const code = await codeOf(read());
        const isReplaced = (this.model.createdAt.get(path) ?? 0) >= serial;
        if (code !== 'OFFSET_TRIMMED' || !isReplaced) assert.equal(code, 'HISTORY_CHANGED');
        assert.equal((await request(this.#streams, `${path}?offset=${from}`)).status, 410);
        this.counts.lostOffsets += 1;
      } else if (appends.some((each) => each.serial === serial)) {
        const wanted = appends.filter((each) => each.path === path && each.serial > serial);
        assertSame(
          (await read()).map((chunk) => ({
            path,
            messages: chunk.messages,
            nextOffset: chunk.nextOffset,
          })),
          wanted,
          path,
        );
      }
    }
  }
}

function gatewayOf(streams: Streams) {
  const { gateway } = streams[internal].service();
  assert.ok(gateway);
  return gateway;
}

function positionsOf(entries: readonly FeedEntry[]): string[] {
  // The horizon depends on where the read began.
  return entries.map(({ position }) => position.replace(/t\d+$/, ''));
}

function assertSame(
  entries: readonly Pick<FeedEntry, 'path' | 'messages' | 'nextOffset'>[],
  expected: readonly Append[],
  about: string,
): void {
  assert.deepEqual(
    entries.map(({ path, messages, nextOffset }) => [
      path,
      String(messages).slice(0, 9),
      nextOffset,
    ]),
    expected.map(({ path, text, nextOffset }) => [path, text.slice(0, 9), nextOffset]),
    about,
  );
  assert.ok(
    entries.every(({ messages }, i) => String(messages) === expected[i]?.text),
    about,
  );
}

async function simulate(seed: number): Promise<Run['counts']> {
  const dice = diceOf(seededRandom(seed));
  const { cluster, admin, run: within } = await tieredCluster(seed);
  const failures: unknown[] = [];
  const open = async (name: string): Promise<Streams> => {
    const streams = await Streams.open(cluster.client(name), {
      authorize: () => true,
      hotBytes: 1,
    });
    const { machine } = gatewayOf(streams).parts;
    machine.on('stopped', (why) => failures.push(why)).on('diverged', (why) => failures.push(why));
    return streams;
  };
  const gateways: [Streams, Streams] = [await within(open('a')), await within(open('b'))];
  if (seed % 2 === 1) await within(Streams.enableTiering(admin));
  const run = new Run(cluster, dice, gateways);
  const backups: [MemoryDisk, Model][] = [];
  const node = cluster.node('n1');
  for (let round = 1; round <= 12; round += 1) {
    for (let step = 0; step < 15; step += 1) await within(run.change());
    if (round >= 1 + (seed % 3) && run.model.feed === 0) await within(run.addFeed());
    await within(run.check());
    if (round % 4 === 2) {
      await within(run.pause(3000));
      backups.push([await backUp(cluster, node), structuredClone(run.model)]);
    }
    if (round % 4 !== 0 || round === 12) continue;
    const [disk, model] = dice.pick(backups);
    await restore(cluster, node, copyOf(disk));
    await startAlone(cluster, node);
    run.model = structuredClone(model);
    // One gateway lives through the restore, and the other starts from the log's last snapshot.
    await within(gateways[1].close().catch(() => undefined));
    gateways[1] = await within(open(`b ${round}`));
    await within(run.pause(15_000));
    await within(run.check());
  }
  await within(run.pause(10_000));
  checkIndexSize(gateways[0], run);
  assert.deepEqual(failures, []);
  return run.counts;
}

function copyOf(disk: MemoryDisk): MemoryDisk {
  const copy = new MemoryDisk();
  copy.restore(disk.snapshot());
  return copy;
}

/** Trimmed appends stay indexed while their chunk exists, which a fork can prolong. */
function checkIndexSize(streams: Streams, run: Run): void {
  const { store } = gatewayOf(streams);
  let [indexed, stored] = [0, 0];
  for (const [key, value] of store.entries<Buffer>({ prefix: 'data/' })) {
    if (/^data\/\d+\/p\//.test(key))
      indexed += entriesIn(value).filter(({ trim }) => trim === undefined).length;
    if (/^data\/\d+\/@/.test(key)) stored += appendsInChunk(value, true);
  }
  assert.ok(indexed >= run.expected.length);
  assert.ok(indexed <= stored, `${indexed} entries for ${stored} appends`);
}

t.test('a feed equals an array, and no saved position or offset skips anything', async (t) => {
  const totals: Record<string, number> = {};
  for (const seed of seeds(6, 60)) {
    const counts = await simulate(seed).catch((error: Error) => {
      error.message = `seed ${seed}: ${error.message}`;
      throw error;
    });
    for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count;
  }
  for (const [name, total] of Object.entries(totals)) t.ok(total > 0, `${name}: ${total}`);
});
