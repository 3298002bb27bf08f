import { fc } from '../../support/seeds.js';
import t from 'tap';
import type { Batch, BatchKind } from '../../../proto/batch.js';
import {
  batchEnd,
  buildBatch,
  genesisChain,
  noKey,
  noProducer,
  sumsOf,
} from '../../../proto/batch.js';
import { checkEntries, encodeEntries } from '../../../proto/entries.js';
import { cursorBody } from '../../../server/log/cursors.js';
import { LogState, needsBody } from '../../../server/log/log-state.js';
import { membershipBody, membershipIn } from '../../../server/log/membership-body.js';
import { foundingVersion, peerVersions } from '../../../server/raft/types.js';

const genesis = genesisChain('cluster');
const nothing = Buffer.alloc(0);
const producers = ['00000000000000a1', '00000000000000a2', '00000000000000a3'];

interface Step {
  readonly kind: BatchKind;
  readonly newTerm: boolean;
  readonly passedMs: number;
  readonly producer: number;
  readonly entry: string;
}

/** Writes a legal log: every data or fence batch belongs to a producer that is open. */
class Writer {
  readonly batches: Batch[] = [];
  readonly #written = new Map<string, { epoch: number; sequence: number }>();
  #term = 1;
  #timeMs = 0;

  add({ kind, newTerm, passedMs, producer, entry }: Step): Batch {
    if (newTerm) this.#term += 1;
    this.#timeMs += passedMs;
    const ownsNone = ['noop', 'membership', 'cursor'].includes(kind);
    const id = ownsNone ? noProducer : (producers[producer] ?? noProducer);
    const written = this.#written.get(id);
    const opens = written === undefined && !ownsNone;
    const actual = opens ? 'open' : kind;
    const body = bodyOf(actual, producer, entry);
    const last = this.batches.at(-1)?.header;
    const offset = last === undefined ? 0 : batchEnd(last);
    const sequence = ownsNone ? 0 : (written?.sequence ?? 0) + 1;
    const epoch = actual === 'data' || actual === 'fence' ? (written?.epoch ?? 0) : 0;
    const checked = checkEntries(body);
    const batch = buildBatch(
      {
        kind: actual,
        offset,
        term: this.#term,
        timeMs: this.#timeMs,
        entryCount: checked.ok ? checked.count : 0,
        producer: id,
        epoch,
        sequence,
        key: noKey,
        ...sumsOf(body),
      },
      body,
      last?.chain ?? genesis,
    );
    if (actual === 'open') this.#written.set(id, { epoch: offset, sequence: 0 });
    else if (!ownsNone) this.#written.set(id, { epoch, sequence });
    this.batches.push(batch);
    return batch;
  }
}

function membershipOf(node: number, incarnation: number, version: number = foundingVersion) {
  const id = `n${node}`;
  return {
    members: [{ id, incarnation, address: 'knoten-ä:7601' }],
    voters: [id],
    previousVoters: ['n9'],
    version,
  };
}

function bodyOf(kind: BatchKind, producer: number, entry: string): Buffer {
  if (kind === 'membership') return membershipBody(membershipOf(producer, entry.length + 1));
  const hold = entry.length % 2 === 0 ? undefined : { epoch: 7, session: 2 ** 52, leaseMs: 1000 };
  if (kind === 'cursor') return cursorBody(`c${producer}`, entry.length || undefined, hold);
  return kind === 'data' || kind === 'fence' ? encodeEntries([Buffer.from(entry)]) : nothing;
}

const step = (fields: Partial<Step> = {}): Step => ({
  kind: 'data',
  newTerm: false,
  passedMs: 1,
  producer: 0,
  entry: 'x',
  ...fields,
});

const steps = fc.array(
  fc.record<Step>({
    kind: fc.constantFrom('data', 'noop', 'open', 'fence', 'membership', 'cursor'),
    newTerm: fc.boolean(),
    passedMs: fc.nat(5),
    producer: fc.nat(2),
    entry: fc.string({ maxLength: 16 }),
  }),
  { maxLength: 40 },
);

function stateOf(batches: readonly Batch[], state = LogState.empty(genesis)): LogState {
  for (const { header, body } of batches) state.apply(header, body);
  return state;
}

const asJson = (state: LogState) => JSON.stringify(state.toJson());

t.test('an empty log has an empty state', (t) => {
  const state = LogState.empty(genesis);
  const { endOffset, endChain, lastTerm, lastTimeMs, dataEnd, token, terms } = state;
  t.same(
    { endOffset, endChain, lastTerm, lastTimeMs, dataEnd, token, terms },
    {
      endOffset: 0,
      endChain: genesis,
      lastTerm: 0,
      lastTimeMs: 0,
      dataEnd: 0,
      token: null,
      terms: [],
    },
  );
  t.equal(state.producers.count, 0);
  t.end();
});

t.test('the state follows the batches', (t) => {
  const writer = new Writer();
  const noop = writer.add(step({ kind: 'noop' }));
  writer.add(step({ kind: 'open' }));
  const data = writer.add(step());
  const later = writer.add(step({ kind: 'noop', newTerm: true, passedMs: 5 }));
  const state = stateOf(writer.batches);
  t.equal(state.endOffset, batchEnd(later.header));
  t.equal(state.endChain, later.header.chain);
  t.equal(state.lastTerm, 2);
  t.equal(state.lastTimeMs, 8);
  t.equal(state.dataEnd, batchEnd(data.header), 'a no-op does not move the end of the data');
  t.same(state.terms, [
    { term: 1, startOffset: noop.header.offset },
    { term: 2, startOffset: later.header.offset },
  ]);
  t.equal(state.producers.count, 1);
  t.end();
});

t.test('a fence batch sets the token, an empty one removes it', (t) => {
  const writer = new Writer();
  const state = stateOf([writer.add(step({ kind: 'open' }))]);
  const fence = writer.add(step({ kind: 'fence', entry: 'token-1' }));
  state.apply(fence.header, fence.body);
  const { dataEnd } = state;
  fence.body.fill(0);
  t.same(state.token, Buffer.from('token-1'), 'and keeps its own copy');
  stateOf([writer.add(step({ kind: 'fence', entry: 'token-2' }))], state);
  t.same(state.token, Buffer.from('token-2'));
  stateOf([writer.add(step({ kind: 'fence', entry: '' }))], state);
  t.equal(state.token, null);
  t.equal(state.dataEnd, dataEnd, 'a fence is no data');
  t.end();
});

t.test('memberships are listed in the order of the log', (t) => {
  const writer = new Writer();
  const state = stateOf([writer.add(step({ kind: 'open' }))]);
  const { memberships, dataEnd } = state;
  const batches = [
    writer.add(step({ kind: 'membership', producer: 2, entry: 'xx' })),
    writer.add(step({ kind: 'data' })),
    writer.add(step({ kind: 'membership', producer: 1, entry: 'x' })),
  ];
  const [first, , second] = batches.map(({ header }) => ({
    offset: header.offset,
    end: batchEnd(header),
  }));
  stateOf(batches.slice(0, 1), state);
  t.equal(state.dataEnd, dataEnd, 'a membership is no data');
  stateOf(batches.slice(1), state);
  t.same(state.memberships, [
    { ...membershipOf(2, 3), ...first },
    { ...membershipOf(1, 2), ...second },
  ]);
  t.same(memberships, [], 'a list that was read stays as it was');
  t.same(
    batches.map(({ header }) => needsBody(header)),
    [true, false, true],
  );
  t.end();
});

t.test('a membership is one entry, and comes back as it was', (t) => {
  const membership = membershipOf(1, 2 ** 53 - 1);
  const body = membershipBody(membership);
  t.same(membershipIn(body), membership);
  t.same(checkEntries(body), { ok: true, count: 1 });
  for (const entries of [[], ['{}', '{}']]) {
    const malformed = encodeEntries(entries.map((entry) => Buffer.from(entry)));
    t.throws(() => membershipIn(malformed), { code: 'INTERNAL' });
  }
  t.throws(() => membershipIn(encodeEntries([Buffer.from('{}')])), { code: 'DATA_CORRUPT' });
  t.end();
});

t.test('a membership has the version of an upgraded cluster', (t) => {
  const read = (version: number) => membershipIn(membershipBody(membershipOf(1, 1, version)));
  t.notMatch(
    membershipBody(membershipOf(1, 1)).toString(),
    'version',
    'as before the first upgrade',
  );
  t.match(read(foundingVersion - 1), { version: foundingVersion - 1 });
  t.throws(() => read(peerVersions.max + 1), {
    code: 'FORMAT_UNKNOWN',
    message: /^the cluster was upgraded to peer protocol \d+, .* install a newer release$/,
  });
  t.end();
});

t.test('a state from a checkpoint continues like the original', (t) => {
  fc.assert(
    fc.property(steps, fc.nat(40), (plan, cut) => {
      const writer = new Writer();
      for (const one of plan) writer.add(one);
      const before = stateOf(writer.batches.slice(0, cut));
      const restored = LogState.fromJson(JSON.parse(asJson(before)));
      const clone = before.clone();
      const rest = writer.batches.slice(cut);
      const whole = asJson(stateOf(writer.batches));
      return (
        asJson(stateOf(rest, restored)) === whole &&
        asJson(stateOf(rest, clone)) === whole &&
        asJson(before) === asJson(stateOf(writer.batches.slice(0, cut)))
      );
    }),
  );
  t.end();
});

t.test('a returned list of terms does not change', (t) => {
  const writer = new Writer();
  const state = stateOf([writer.add(step({ kind: 'noop' }))]);
  const { terms } = state;
  stateOf([writer.add(step({ kind: 'noop', newTerm: true }))], state);
  t.equal(terms.length, 1);
  t.equal(state.terms.length, 2);
  t.end();
});

t.test('a batch that does not follow fails an assertion', (t) => {
  const writer = new Writer();
  const first = writer.add(step({ kind: 'noop', newTerm: true, passedMs: 9 }));
  const second = writer.add(step({ kind: 'noop' }));
  const state = stateOf([first]);
  const before = asJson(state);
  const wrong = [
    first.header,
    { ...second.header, offset: second.header.offset + 1 },
    { ...second.header, term: 1 },
    { ...second.header, timeMs: 8 },
  ];
  for (const header of wrong) {
    t.throws(() => state.apply(header, nothing), { code: 'INTERNAL' });
    t.equal(asJson(state), before);
  }
  t.end();
});

t.test('a malformed state is rejected', (t) => {
  const writer = new Writer();
  for (const kind of ['noop', 'open', 'data', 'fence', 'membership'] as const)
    writer.add(step({ kind }));
  const good = JSON.parse(asJson(stateOf(writer.batches))) as Record<string, unknown>;
  t.equal(asJson(LogState.fromJson(good)), asJson(stateOf(writer.batches)));
  for (const name of Object.keys(good)) {
    t.throws(() => LogState.fromJson({ ...good, [name]: { wrong: true } }), {
      code: 'DATA_CORRUPT',
    });
  }
  t.throws(() => LogState.fromJson(undefined), { code: 'DATA_CORRUPT' });
  t.throws(() => LogState.fromJson({ ...good, terms: [[1]] }), { code: 'DATA_CORRUPT' });
  t.throws(() => LogState.fromJson({ ...good, memberships: [{}] }), { code: 'DATA_CORRUPT' });
  t.end();
});
