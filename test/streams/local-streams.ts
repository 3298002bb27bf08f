/** The streams machine on a store in memory, without a log. */
import assert from 'node:assert/strict';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import type { Applied } from '../../streams/state/apply.js';
import { applyCommand } from '../../streams/state/apply.js';
import type { StreamData } from '../../streams/state/chunks.js';
import { TieredData } from '../../streams/state/chunks.js';
import { streamBytesIn } from '../../streams/state/chunk-format.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import { checkAt } from '../../streams/state/stream-page.js';
import { offsetToken, streamAt, tailOf } from '../../streams/state/stream-record.js';
import { nextSweepMs, sweepCommand } from '../../streams/state/sweep.js';
import { hotItems } from '../../streams/tiering/pack-items.js';
import type { Dice } from '../../testing/seeded-random.js';
import { groupCommand, paths, randomCommands } from './random-commands.js';

export class LocalStreams {
  readonly store: KeyValueStore;
  /** The store with all tiered data. */
  readonly data: StreamData;
  version: number;
  timeMs = 1_000_000;
  /** The Raft term of the next command. Without one, no outages are recorded. */
  term: number | undefined;
  /** That of the last command. */
  offset = 0;
  readonly #packs = new Map<number, Buffer>();

  static async open(version: number): Promise<LocalStreams> {
    return new LocalStreams(await KeyValueStore.open(null), version);
  }

  private constructor(store: KeyValueStore, version: number) {
    this.store = store;
    this.version = version;
    this.data = new TieredData(store, ({ pack, at, length }) =>
      this.#packs.get(pack)?.subarray(at, at + length),
    );
  }

  get keys(): string[] {
    return Array.from(this.store.entries(), ([key]) => key);
  }

  /** In chunks and extents. */
  get streamBytes(): number {
    return [...this.store.entries<Buffer>({ prefix: 'data/' })]
      .filter(([key]) => /^data\/\d+\/@/.test(key))
      .reduce((sum, [, value]) => sum + streamBytesIn(value), 0);
  }

  applyEntry(command: Buffer): Applied {
    const { store, version, term } = this;
    const at = { offset: (this.offset += 1), time: new Date(this.timeMs), term };
    return store.transact(() => applyCommand({ command, store, version, ...at }));
  }

  apply(command: Parameters<typeof encodeCommand>[0], bytes: Buffer | string = ''): Applied {
    return this.applyEntry(encodeCommand(command, Buffer.from(bytes)));
  }

  /** The offset of a stream at a position, with the stream's own id. */
  offsetAt(path: string, position: number): string {
    const stream = streamAt(this.store, path);
    assert.ok(stream, `${path} exists`);
    return offsetToken(stream, { position, check: checkAt(this.data, stream, position) });
  }

  /** Does what the sweeper would, and returns the number of commands. */
  sweep(): number {
    let count = 0;
    for (; nextSweepMs(this.store) <= this.timeMs; count += 1) {
      assert.ok(count < 10_000, 'the sweep ends');
      this.apply(sweepCommand);
    }
    return count;
  }

  /** Moves the stream's hot data to packs. */
  pack(path: string): Applied {
    let applied = this.apply({ op: 'tier' });
    for (const { item, chunk } of [...hotItems(this.store, path, Infinity)]) {
      applied = this.apply({ op: 'pack', packer: 1, items: [item] }, chunk);
      this.#packs.set(this.offset, chunk);
    }
    return applied;
  }

  /** Returns a function that applies a random command of any kind, also with limits. */
  churn(dice: Dice): () => Applied {
    const { below, pick } = dice;
    const next = randomCommands(dice);
    return () => {
      this.timeMs += below(500);
      const path = pick(paths);
      const stream = streamAt(this.store, path);
      const kind = below(30);
      if (kind < 9) return this.applyEntry(groupCommand(dice, this.store));
      if (kind === 9) return this.pack(path);
      if (kind === 10) return this.apply({ op: 'bind', prefix: 'other/', isBound: below(2) === 0 });
      if (kind === 11) return this.apply({ op: 'touch', path: pick(['', path]), isRead: true });
      if (kind === 12 && stream !== undefined)
        return this.apply({
          op: 'consumer',
          path,
          id: stream.id,
          name: 'c',
          ...tailOf(stream),
        });
      if (kind === 13 && stream !== undefined) {
        const trimBefore = offsetToken(stream, tailOf(stream));
        return this.apply({ op: 'append', path, closes: false, trimBefore });
      }
      const [command, bytes] = next(this.store);
      if (command.op !== 'create' || command.source !== undefined)
        return this.apply(command, bytes);
      const maxBytes = pick([undefined, undefined, 5000, 500_000]);
      const maxAgeSeconds = pick([undefined, undefined, 5, 1e6]);
      const ttlSeconds = command.ttlSeconds ?? pick([undefined, 1e6]);
      return this.apply({ ...command, ttlSeconds, maxBytes, maxAgeSeconds }, bytes);
    };
  }
}
