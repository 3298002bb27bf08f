/** Random commands on simulated nodes that crash: every node has the same streams, and nothing is left over. */
import t from 'tap';
import type { KeyValues } from '../../../machine/store/key-values.js';
import type { StreamCommand } from '../../../streams/state/stream-command.js';
import { encodeCommand } from '../../../streams/state/stream-command.js';
import { rawOf } from '../../../machine/store/key-values.js';
import { applyCommand } from '../../../streams/state/apply.js';
import { readPage } from '../../../streams/state/stream-page.js';
import type { StreamRecord } from '../../../streams/state/stream-record.js';
import { offsetToken, padded, startOf, tailOf } from '../../../streams/state/stream-record.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { simulate } from '../../../testing/simulate.js';
import { firstSeed, runs } from '../../support/seeds.js';

const paths = ['a', 'b', 'c', 'd', 'e'];

/** Offsets that some stream has had: most are still valid. */
let tokens = ['-1'];

function command({ below, pick }: Dice): Uint8Array {
  const path = pick(paths);
  const text = Buffer.alloc(below(3) === 0 ? below(100_000) : 1 + below(100), path);
  const some = <Item>(item: Item) => (below(3) === 0 ? item : undefined);
  const create: StreamCommand = {
    op: 'create',
    path,
    contentType: 'text/plain',
    isClosed: below(9) === 0,
    ttlSeconds: some(1 + below(20)),
    ...(below(2) === 0 && {
      source: pick(paths),
      anchor: some(pick(tokens)),
      skip: some(below(9)),
    }),
  };
  const append: StreamCommand = {
    op: 'append',
    path,
    contentType: 'text/plain',
    closes: below(20) === 0,
    producer: some({ id: pick(paths), epoch: below(2), sequence: below(4) }),
    trimBefore: some(pick(tokens)),
  };
  const others: StreamCommand[] = [
    { op: 'delete', path },
    { op: 'touch', path, isRead: below(2) === 0 },
  ];
  const chosen = pick([create, create, append, append, append, append, ...others]);
  return encodeCommand(
    chosen,
    chosen.op === 'create' || chosen.op === 'append' ? text : Buffer.alloc(0),
  );
}

function check(store: KeyValues): void {
  const streams = new Map(
    [...store.entries<StreamRecord>({ prefix: 'stream/' })].map(([key, stream]) => [
      key.slice('stream/'.length),
      stream,
    ]),
  );
  const all = [...streams.values()];
  tokens = [
    '-1',
    ...all.flatMap((stream) =>
      [startOf(stream), tailOf(stream)].map((at) => offsetToken(stream, at)),
    ),
  ];
  const fail = (what: string) => {
    throw new Error(`${what}: ${JSON.stringify([...streams])}`);
  };
  for (const [path, stream] of streams) {
    const forks = all.filter(({ source }) => source?.path === path).length;
    if (forks !== stream.forks) fail(`${path} has ${forks} forks`);
    if (stream.isGone && forks === 0) fail(`${path} should have gone`);
    let position = stream.start;
    while (position < stream.tail) {
      const { next, bytes } = readPage(rawOf(store), stream, position);
      if (next <= position || bytes.length !== next - position) fail(`${path} ends at ${position}`);
      position = next;
    }
  }
  const kept = new Set(all.map(({ id }) => padded(id)));
  for (const [key] of store.entries({ prefix: 'old/' })) kept.add(key.slice('old/'.length));
  for (const [key] of store.entries({ prefix: 'data/' })) {
    if (!kept.has(key.split('/')[1] ?? '')) fail(`${key} belongs to no stream`);
  }
}

t.test('streams are the same on every node, and complete', async (t) => {
  const machine = () => ({ name: 'streams', apply: applyCommand });
  const { commands } = await simulate({
    machine,
    command,
    check,
    seed: firstSeed,
    runs: runs(1, 10),
  });
  t.ok(commands > 100);
});
