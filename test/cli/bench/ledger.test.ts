import t from 'tap';
import { Ledger, Payload } from '../../../cli/commands/bench/ledger.js';
import type { StoredEntry as Entry } from '../../../proto/entries.js';

const headBytes = 4;

interface Log {
  readonly ledger: Ledger;
  readonly entries: Entry[];
}

/** `count` entries as a log returns them. Those in the sample are acknowledged. */
function logOf(entryBytes: number, count: number, sampledEvery = 1): Log {
  const ledger = new Ledger(new Payload(entryBytes), sampledEvery);
  const entry = ledger.payload.entry();
  const entries = Array.from({ length: count }, (_, index) => {
    const sequence = ledger.next(entry);
    const offset = 1000 + index * (headBytes + entryBytes);
    const position = { offset, end: offset + headBytes + entryBytes };
    if (ledger.isSampled(sequence)) ledger.acknowledged(sequence, position);
    ledger.reaches(position);
    return { ...position, time: new Date(0), data: Buffer.from(entry) };
  });
  return { ledger, entries };
}

async function* inTurn(entries: readonly Entry[]): AsyncGenerator<Entry> {
  yield* entries;
}

function compare({ ledger, entries }: Log) {
  return ledger.compare(inTurn(entries), () => {});
}

t.test('entries of any size are found among those of others', async (t) => {
  for (const entryBytes of [1, 2, 5, 6, 7, 100]) {
    for (const sampledEvery of [1, 64]) {
      const log = logOf(entryBytes, 600, sampledEvery);
      const { from, to } = log.ledger.range;
      t.same([from, to], [1000, 1000 + 600 * (headBytes + entryBytes)]);
      const foreign = {
        offset: 500,
        end: 1000,
        time: new Date(0),
        data: Buffer.alloc(entryBytes + 1),
      };
      log.entries.splice(300, 0, foreign);
      const found = { appended: 600, found: 600, breaks: 0, offsetsAgree: true, ok: true };
      t.same(await compare(log), found, `${entryBytes} bytes, one in ${sampledEvery} sampled`);
    }
  }
});

t.test('a run without entries is complete', async (t) => {
  const log = logOf(100, 0);
  t.same(log.ledger.range, { from: 0, to: 0 });
  t.match(await compare(log), { appended: 0, found: 0, ok: true });
});

const differences: Readonly<Record<string, (entries: Entry[]) => void>> = {
  'the first entry is lost': (entries) => void entries.shift(),
  'an entry is lost': (entries) => void entries.splice(41, 1),
  'the last entry is lost': (entries) => void entries.pop(),
  'an entry is duplicated': (entries) => void entries.splice(41, 0, ...entries.slice(41, 42)),
  'two entries are swapped': (entries) => {
    const [first, second] = entries.splice(41, 2);
    if (first !== undefined && second !== undefined) entries.splice(41, 0, second, first);
  },
  'a counter has changed': (entries) => void entries[41]?.data.writeUInt8(1, 3),
  'another byte has changed': ({ 41: entry }) => {
    entry?.data.writeUInt8(entry.data.readUInt8(99) ^ 1, 99);
  },
  'an entry is truncated': (entries) => {
    const [cut] = entries.splice(41, 1);
    if (cut !== undefined) entries.splice(41, 0, { ...cut, data: cut.data.subarray(0, 99) });
  },
  'all entries are at other offsets': (entries) => {
    const moved = entries.splice(0).map((entry) => ({ ...entry, offset: entry.offset + 4 }));
    entries.push(...moved);
  },
};

for (const [what, change] of Object.entries(differences)) {
  t.test(`the comparison fails if ${what}`, async (t) => {
    for (const sampledEvery of [1, 32]) {
      const log = logOf(100, 600, sampledEvery);
      change(log.entries);
      t.match(await compare(log), { ok: false }, `one in ${sampledEvery} sampled`);
    }
  });
}

t.test('the comparison fails if two entries in the sample have swapped offsets', async (t) => {
  const log = logOf(100, 600);
  const [first, second] = log.entries.splice(41, 2);
  t.ok(first && second);
  if (first === undefined || second === undefined) return;
  const exchanged = [
    { ...first, offset: second.offset },
    { ...second, offset: first.offset },
  ];
  log.entries.splice(41, 0, ...exchanged);
  t.match(await compare(log), { breaks: 0, offsetsAgree: false, ok: false });
});
