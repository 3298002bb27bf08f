/** What commands do to streams, without a log and a network. */
import t from 'tap';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import type { Reply } from '../../streams/state/rejected.js';
import { applyCommand } from '../../streams/state/apply.js';
import type { StreamCommand } from '../../streams/state/stream-command.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import { pointOf } from '../../streams/state/stream-offsets.js';
import { readPage } from '../../streams/state/stream-page.js';
import { producersMax } from '../../streams/state/stream-producers.js';
import { offsetToken, streamAt } from '../../streams/state/stream-record.js';

class Model {
  readonly #store: KeyValueStore;
  timeMs = 1_000_000;
  #offset = 0;

  static async open(): Promise<Model> {
    return new Model(await KeyValueStore.open(null));
  }

  private constructor(store: KeyValueStore) {
    this.#store = store;
  }

  get size(): number {
    return this.#store.size;
  }

  apply(command: StreamCommand, text = ''): Reply {
    this.#offset += 100;
    const entry = encodeCommand(command, Buffer.from(text));
    const at = { time: new Date(this.timeMs), offset: this.#offset, store: this.#store };
    return this.#store.transact(() => applyCommand({ command: entry, ...at })).reply;
  }

  create(path: string, more: Partial<StreamCommand> = {}, text = ''): Reply {
    const command = { op: 'create', path, isClosed: false, contentType: 'text/plain', ...more };
    return this.apply(command as StreamCommand, text);
  }

  append(path: string, text: string, more: Partial<StreamCommand> = {}): Reply {
    const command = { op: 'append', path, closes: false, contentType: 'text/plain', ...more };
    return this.apply(command as StreamCommand, text);
  }

  /** All of it, page by page. */
  read(path: string, token = '-1', bytesMax = 10_000): string[] {
    const stream = streamAt(this.#store, path);
    if (stream === undefined) return ['missing'];
    const pages: string[] = [];
    for (let position = pointOf(this.#store, stream, token).position; position < stream.tail;) {
      const { bytes, next } = readPage(this.#store, stream, position, bytesMax);
      pages.push(bytes.toString());
      position = next;
    }
    return pages;
  }

  token(path: string, position: number): string {
    const stream = streamAt(this.#store, path);
    return stream === undefined ? 'missing' : offsetToken(stream, { position });
  }
}

t.test('pages end where appends do, however long the appends are', async (t) => {
  const model = await Model.open();
  model.create('a');
  const texts = [3, 5000, 70, 200_000, 1, 1, 9000].map((length, i) => String(i).repeat(length));
  for (const text of texts) t.equal(model.append('a', text).code, 'DONE');
  t.same(model.read('a', '-1', 1), texts);
  t.equal(model.read('a').join(''), texts.join(''));
  t.same(model.read('a', model.token('a', 2), 1).slice(0, 2), ['0', texts[1]]);
});

t.test('a repeated append changes nothing, and a gap is rejected', async (t) => {
  const model = await Model.open();
  model.create('a');
  const send = (sequence: number, epoch = 0, closes = false) =>
    model.append('a', `${epoch}.${sequence} `, {
      producer: { id: 'p', epoch, sequence },
      closes,
    });
  t.same(
    [send(0), send(1), send(0), send(3), send(0, 1), send(1)].map(({ code }) => code),
    ['PRODUCED', 'PRODUCED', 'DONE', 'STREAM_CONFLICT', 'PRODUCED', 'EPOCH_FENCED'],
  );
  t.same(
    [send(1, 1, true), send(1, 1, true), send(2, 1)].map(({ code }) => code),
    ['PRODUCED', 'DONE', 'STREAM_CLOSED'],
  );
  t.same(model.read('a'), ['0.0 0.1 1.0 1.1 ']);
});

t.test('a stream remembers the producers that wrote last', async (t) => {
  const model = await Model.open();
  model.create('a');
  const send = (id: number) =>
    model.append('a', 'x', { producer: { id: `p${id}`, epoch: 0, sequence: 0 } }).code;
  for (let id = 0; id <= producersMax; id += 1) {
    model.timeMs += 1;
    send(id);
  }
  t.equal(send(producersMax), 'DONE', 'the last one is known');
  t.equal(send(0), 'PRODUCED', 'the first one is not');
});

t.test('a fork has the bytes of its source, also when that is gone', async (t) => {
  const model = await Model.open();
  model.create('source', {}, 'one');
  model.append('source', 'two');
  const anchor = model.token('source', 3);
  t.equal(model.create('fork', { source: 'source', anchor, skip: 1 }).code, 'CREATED');
  t.equal(model.create('deep', { source: 'fork', anchor, skip: 4 }).code, 'INVALID_ARGUMENT');
  t.equal(model.create('deep', { source: 'fork', anchor }).code, 'CREATED');
  model.append('fork', '!');
  model.append('deep', '?');
  t.equal(model.apply({ op: 'delete', path: 'source' }).code, 'DONE');
  t.same([model.read('fork', '-1', 1), model.read('deep', anchor)], [['one', 't', '!'], ['?']]);
  t.throws(() => model.read('fork', model.token('source', 6)), /beyond the end/);
  t.equal(model.create('source').code, 'STREAM_CONFLICT');
  for (const path of ['fork', 'deep']) model.apply({ op: 'delete', path });
  t.equal(model.create('source').code, 'CREATED');
});

t.test('deleted, expired and trimmed data goes', async (t) => {
  const model = await Model.open();
  model.create('kept');
  const { size } = model;
  model.create('long', {}, 'x'.repeat(3_000_000));
  model.create('short', { ttlSeconds: 10 }, 'y');
  model.timeMs += 9000;
  t.equal(model.append('short', 'y').code, 'DONE');
  model.timeMs += 9000;
  t.equal(model.append('short', 'y').code, 'DONE', 'an append renews the time to live');
  model.timeMs += 12_000;
  t.equal(model.append('short', 'y').code, 'STREAM_NOT_FOUND');
  const trimBefore = model.token('long', 2_999_999);
  t.equal(model.append('long', '', { trimBefore }).code, 'DONE');
  t.same(model.read('long'), ['x']);
  t.throws(() => model.read('long', model.token('long', 5)), /trimmed/);
  model.apply({ op: 'delete', path: 'long' });
  for (let i = 0; i < 5; i += 1) model.apply({ op: 'touch', path: 'kept', isRead: true });
  t.equal(model.size, size);
});

t.test('JSON is kept as it was sent', async (t) => {
  const model = await Model.open();
  const type = { contentType: 'application/json' };
  model.create('a', type);
  model.create('b', { source: 'a', contentType: undefined }, ' [ 1.10, {"a":"],"} ,[2] ] ');
  t.same(model.read('b'), ['1.10, {"a":"],"} ,[2],']);
  const fork = { source: 'b', anchor: model.token('b', 0), ...type };
  t.equal(model.create('c', { ...fork, skip: 2 }).code, 'CREATED');
  t.same(model.read('c'), ['1.10, {"a":"],"} ,']);
  t.equal(model.create('d', { ...fork, skip: 4 }).code, 'INVALID_ARGUMENT');
  t.throws(() => model.read('b', model.token('b', 3)), /inside a message/);
});
