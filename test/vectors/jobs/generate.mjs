// Records what version 1 of the jobs machine does: node generate.mjs CHECKOUT, with a built checkout of LogLog 0.5.0.
// The files are a stored format. Never regenerate them with a later release.
import { createHash } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { brotliCompressSync, constants } from 'node:zlib';

const load = (path) => import(pathToFileURL(resolve(process.argv[2], 'dist', path)).href);
const { packageVersion } = await load('proto/generated.js');
const { applyCommand, perform, sessionMs } = await load('jobs/state/apply.js');
const { largeReads, operations } = await load('jobs/state/operations.js');
const limits = await load('jobs/state/limits.js');
const { Transaction } = await load('jobs/state/transaction.js');
const { encoded } = await load('machine/decoded-values.js');
const { KeyValueStore } = await load('machine/key-value-store.js');
const { LevelDisk } = await load('machine/level-disk.js');
const { diceOf, seededRandom } = await load('testing/seeded-random.js');
const { RandomCalls } = await load('test/jobs/random-calls.js');
if (packageVersion !== '0.5.0') throw new Error(`that is LogLog ${packageVersion}, not 0.5.0`);

const here = new URL('.', import.meta.url).pathname;
const queue = 'bull:a';
const histories = [];

class History {
  steps = [];
  timeMs = 1_700_000_000_000;
  term = 1;
  sequence = 0;

  static async begin(name) {
    const history = new History();
    history.store = await KeyValueStore.open(null);
    histories.push({ name, steps: history.steps });
    return history;
  }

  /** `changes` is a hash of the keys that the command has written, and of their values. */
  apply(command, reads = []) {
    const { store, timeMs, term } = this;
    const { outcomes } = store.transact(() => applyCommand(store, Buffer.from(command), timeMs, term));
    const changed = [...store.changedKeys()].map(String).sort().map((key) => [key, String(encoded(store.cached(key) ?? 'deleted'))]);
    const changes = createHash('sha256').update(JSON.stringify(changed)).digest('hex').slice(0, 12);
    const read = reads.map((call) => [call, perform(new Transaction(store, timeMs), call)]);
    this.steps.push(JSON.parse(JSON.stringify({ timeMs, term, command, outcomes, changes, read })));
    return outcomes;
  }

  send(...calls) {
    const command = JSON.stringify({ session: 's', sequence: ++this.sequence, calls });
    return this.apply(command, calls.filter((call) => largeReads.has(call?.[0])));
  }

  call(name, request = {}) {
    return [name, { queue, nowMs: this.timeMs, ...request }];
  }

  do(name, request) {
    return this.send(this.call(name, request))[0].value;
  }

  untilDone(name, request) {
    while (!this.do(name, request).isDone);
  }

  add(count, job = () => ({})) {
    const usual = { queue, name: 'job', data: '{}', options: '{}', timestamp: this.timeMs };
    return this.do('add', { jobs: Array.from({ length: count }, (_, at) => ({ ...usual, ...job(at) })) });
  }

  claim(worker = {}) {
    return this.do('claim', { worker: { token: 't', lockMs: 1000, ...worker } }).claimed?.id;
  }

  finish(request = {}) {
    return this.do('finish', { id: this.claim(), token: 't', state: 'completed', keep: {}, ...request });
  }
}

const scenarios = {
  'malformed and repeated commands'(h) {
    for (const text of ['', '{', 'null', '[]', '{"session":1}', '{"session":"x"}', '{}']) h.apply(text);
    h.send(['laterOperation', { queue }], ['constructor', {}], [7], 'add', null);
    h.add(1, () => ({ laterField: 1 }));
    const { command } = h.steps.at(-1);
    h.apply(command);
    h.add(1);
    h.apply(command);
    h.timeMs -= 5000;
    h.send(...Array(limits.operationsMax + 1).fill(h.call('maxed')));
    h.send(...Array(limits.operationsMax).fill(h.call('maxed')));
    for (const afterMs of [5000 + sessionMs - 1, 1]) {
      h.timeMs += afterMs;
      h.apply('{}');
    }
    h.apply(command);
  },

  'size limits'(h) {
    for (const more of [0, 1]) {
      const text = (bytes) => 'x'.repeat(bytes + more);
      h.add(1, () => ({ id: text(limits.nameBytesMax), data: text(limits.dataBytesMax) }));
      h.add(1, () => ({ options: text(limits.fieldBytesMax) }));
      h.finish({ returnValue: text(limits.resultBytesMax), keep: { count: 0 } });
      h.do('publishEvent', { event: ['', '', text(limits.fieldBytesMax)], keep: 1 });
      h.do('publishEvent', { event: ['a', 'b', text(limits.fieldBytesMax - 2)], keep: 1 });
      const fields = Array.from({ length: limits.metaFieldsMax }, (_, at) => ({ field: `f${at + more}`, value: 'v' }));
      h.do('setMeta', { fields });
    }
    h.do('publishEvent', { event: ['name', 'field'], keep: 1 });
    h.do('pause', { isPaused: true });
  },

  'work that takes several commands'(h) {
    const count = limits.stepsMax + 10;
    const many = (name, request) => {
      for (let at = 0; at < count; at += 670)
        h.send(...Array.from({ length: 670 }, (_, index) => h.call(name, request(at + index))));
    };
    const claimAll = () => many('claim', () => ({ worker: { token: 't', lockMs: 1000 } }));
    h.add(count, (at) => ({ id: `j${at}`, delay: 1000, deduplication: { id: `k${at}`, ttl: 2 ** 40 } }));
    h.untilDone('promoteAll');
    claimAll();
    h.timeMs += 1000;
    h.untilDone('recoverStalled', { stallsMax: 1 });
    claimAll();
    many('finish', (at) => ({ id: `j${at}`, token: 't', state: 'failed', keep: {} }));
    h.untilDone('retryAllFinished', { state: 'failed', beforeMs: h.timeMs });
    many('addLog', () => ({ id: 'j0', row: 'r' }));
    h.untilDone('clearLogs', { id: 'j0', keep: 0 });
    many('addLog', () => ({ id: 'j1', row: 'r' }));
    h.do('remove', { id: 'j1' });
    h.do('trimEvents', { keep: 0 });
    for (let after; ({ after } = h.do('clean', { state: 'waiting', beforeMs: 0, limit: 9999, after })), after; );
    for (const [name, request] of [['remove', { withChildren: true }], ['removeUnprocessedChildren', {}]]) {
      h.add(count + 1, (at) => (at === 0 ? { id: name, hasChildren: true } : { parent: { queue, id: name } }));
      h.untilDone(name, { id: name, ...request });
    }
    h.add(count, () => ({ delay: 1000 }));
    h.timeMs += 1000;
    h.claim();
    h.do('pause', { isPaused: true });
    h.untilDone('obliterate', { force: true });
    h.timeMs += sessionMs;
    for (let sweeps = 0; sweeps < 3; sweeps += 1) h.apply('{}');
  },

  'a full ring of events'(h) {
    h.add(18);
    for (let at = 0; at < 18; at += 1)
      h.finish({ returnValue: 'x'.repeat(limits.resultBytesMax), keep: { count: 0 } });
  },

  'flows'(h) {
    for (const onFailure of [undefined, 'fail', 'continue', 'ignore', 'remove']) {
      for (const state of ['completed', 'failed']) {
        for (const parent of [{}, { delay: 10 }, { priority: 2 }]) {
          h.add(3, (at) => (at === 0 ? { id: 'p', hasChildren: true, ...parent } : { id: `c${at}`, parent: { queue, id: 'p', onFailure } }));
          h.finish({ state, returnValue: '1', failure: { reason: 'no' } });
          h.finish({ state, keep: { count: parent.delay ? 0 : 5 } });
          h.timeMs += 10;
          const id = h.claim();
          h.do('awaitChildren', { id, token: 't' });
          h.do('finish', { id, token: 't', state: 'completed', keep: {} });
          h.do('retryFinished', { id: 'c1', state, resetsStarted: true });
          h.do('removeDependency', { id: 'c1' });
          h.do('pause', { isPaused: true });
          h.untilDone('obliterate', { force: true });
        }
      }
    }
    h.add(1, () => ({ id: 'p' }));
    h.claim();
    h.add(1, () => ({ id: 'c', parent: { queue, id: 'p' } }));
    h.do('finish', { id: 'p', token: 't', state: 'completed', keep: {} });
    h.do('awaitChildren', { id: 'p', token: 't', child: `${queue}:c` });
    h.claim();
    h.do('remove', { id: 'p', withChildren: true });
  },

  'schedulers and metrics'(h) {
    const upsert = (id, settings, next) =>
      h.do('upsertScheduler', { id, settings: { name: 'n', data: '{}', options: '{}', ...settings }, next: { options: '{}', ...next } });
    for (const [at, settings] of [{ every: 1000 }, { every: 1000, offset: 300 }, { every: 1000, startDate: h.timeMs + 2500 }, {}].entries()) {
      const id = `s${at}`;
      for (let round = 0; round < 4; round += 1) {
        upsert(id, settings, { timeMs: h.timeMs + 1000 });
        if (round === 1) upsert(id, settings, { timeMs: h.timeMs + 1000, priority: 1 });
        h.timeMs += round === 2 ? 200_000 : 1500;
        const producer = h.claim() ?? '';
        h.do('advanceScheduler', { id, producer, next: { timeMs: h.timeMs + 1000, options: '{}' } });
        h.do('finish', { id: producer, token: 't', state: 'completed', keep: { ageMs: 2000, limit: 1 }, metricPoints: 2 });
        h.send(h.call('scheduler', { id }), h.call('metrics', { kind: 'completed' }));
      }
      h.do('removeScheduler', { id });
    }
  },

  'colliding schedulers'(h) {
    const next = (timeMs) => ({ timeMs, options: '{}' });
    const upsert = (id, more, timeMs) =>
      h.do('upsertScheduler', { id, settings: { name: 'n', data: '{}', options: '{}', ...more }, next: next(timeMs) });
    const occupy = (id, ...times) => h.add(times.length, (at) => ({ id: `repeat:${id}:${times[at]}`, delay: 1e6 }));
    const { timeMs } = h;
    occupy('a', timeMs);
    upsert('a', { every: 1000 });
    occupy('b', timeMs, timeMs + 1000);
    upsert('b', { every: 1000 });
    occupy('c', timeMs, timeMs + 2000);
    upsert('c', {}, timeMs);
    upsert('c', {}, timeMs + 1000);
    upsert('c', {}, timeMs);
    h.do('advanceScheduler', { id: 'c', producer: `repeat:c:${timeMs}`, next: next(timeMs + 2000) });
    for (const startMs of [timeMs - 2500, timeMs + 2500])
      for (const offset of [undefined, 300]) upsert(`d${startMs}${offset}`, { every: 1000, startMs, startDate: startMs, offset });
    h.do('remove', { id: `repeat:c:${timeMs}` });
    h.do('clean', { state: 'delayed', limit: 100 });
  },

  'retention'(h) {
    h.add(30);
    for (const keep of [{}, { count: 3 }, { ageMs: 2500 }, {}, { ageMs: 0, limit: 2 }, { count: 1, ageMs: 1e6 }]) {
      for (const state of ['completed', 'completed', 'failed', 'completed', 'completed']) {
        h.timeMs += 1000;
        h.finish({ state, keep });
      }
      h.do('clean', { state: 'failed', beforeMs: h.timeMs - 4000, limit: 1 });
    }
    h.do('retryAllFinished', { state: 'completed', beforeMs: 0 });
  },

  'locks'(h) {
    const request = (leaseMs) => h.do('requestLock', { name: 'm', leaseMs }).fence;
    const fences = [request(1000), request(3000), request(1000)];
    for (const term of [1, 2, 2, 2, 2]) {
      h.term = term;
      h.timeMs += 999;
      h.send(...[...fences, 2 ** 52].map((fence) => h.call('awaitLock', { name: 'm', fence })));
    }
    for (let at = 0; at < limits.lockRequestsMax; at += 1000)
      h.send(...Array(1000).fill(['requestLock', { name: 'n', leaseMs: 1000 }]));
    h.do('requestLock', { name: 'n', leaseMs: 1000 });
    h.timeMs += 1000;
    h.apply('{}');
  },
};

async function randomHistory(seed) {
  const h = await History.begin(`random ${seed}`);
  const dice = diceOf(seededRandom(seed));
  const random = new RandomCalls(dice);
  for (let step = 0; step < 100; step += 1) {
    random.nowMs = h.timeMs += dice.below(30) === 0 ? 70_000 : dice.below(1000);
    if (dice.below(30) === 0) h.term += 1;
    const calls = Array.from({ length: 1 + dice.below(8) }, () => random.next());
    for (const { value } of h.send(...calls.map((call) => (dice.below(12) === 0 ? random.mutated(call) : call)))) {
      if (value?.claimed !== undefined) random.claims.push(value.claimed);
      if (value?.fence !== undefined) random.fences.push(value.fence);
    }
  }
  return h;
}

for (const [name, run] of Object.entries(scenarios)) run(await History.begin(name));
for (let seed = 1; seed <= 16; seed += 1) await randomHistory(seed);

// The state after the first half of the last history, as a snapshot and as a directory.
const { steps } = histories.at(-1);
rmSync(join(here, 'store'), { recursive: true, force: true });
const store = await KeyValueStore.open(await LevelDisk.open(join(here, 'store'), 'jobs'));
for (const { command, timeMs, term } of steps.slice(0, 50)) {
  store.transact(() => applyCommand(store, Buffer.from(command), timeMs, term));
  await store.advance(store.applied + 1);
}
writeFileSync(join(here, 'snapshot'), Buffer.concat([...store.copy()]));
await store.close();
for (const name of ['LOCK', 'LOG']) rmSync(join(here, 'store', name));

const names = Object.keys(operations).sort();
writeFileSync(join(here, 'constants.json'), `${JSON.stringify({ limits: { ...limits }, operations: names }, null, 2)}\n`);
const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
writeFileSync(join(here, 'histories.json.br'), brotliCompressSync(JSON.stringify(histories), { params }));
