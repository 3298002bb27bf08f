/** Random operations on few queues, IDs and tokens, so that they collide, and damaged forms of them. */
import { inlineDataLengthMax } from '../../records/jobs/state/job-record.js';
import { jobStates } from '../../records/core/store-keys.js';
import type { Call, OperationName, RequestOf } from '../../records/operations.js';
import type { Dice } from '../../testing/seeded-random.js';

export const queueNames = ['bull:a', 'bull:\uffff😀'];

const ids = ['1', '2', '3', 'x', 'y', '\0é'];
const texts = ['', '{}', '"é😀"', '\ufeff1', '\ud800', 'a\udc00"\\'];
/** The longest data that is stored in the record of a job, and the shortest that is not. */
const data = [...texts, ...[0, 1].map((more) => '1'.repeat(inlineDataLengthMax + more))];
const oddValues = [null, true, -1, -0, 0.5, 2 ** 50, 2 ** 53, '', '\ud800', '__proto__', [], {}];

type Generators = { readonly [Name in OperationName]: () => RequestOf<Name> };

export class RandomCalls {
  nowMs = 1_700_000_000_000;
  /** What recent outcomes have named, so that later calls succeed often. */
  readonly claims: { queue: string; id: string }[] = [];
  readonly fences: number[] = [];
  readonly #dice: Dice;

  constructor(dice: Dice) {
    this.#dice = dice;
  }

  next(): Call {
    const { below, pick } = this.#dice;
    const generators = this.#generators();
    const common = ['add', 'add', 'claim', 'claim', 'finish', 'finish'] as const;
    const name = pick(below(2) === 0 ? common : (Object.keys(generators) as OperationName[]));
    return [name, generators[name]()];
  }

  /** Replaces or drops one part of the value, at any depth. */
  mutated(value: unknown): unknown {
    const { below, pick } = this.#dice;
    const keys = typeof value === 'object' && value !== null ? Object.keys(value) : [];
    if (keys.length === 0 || below(8) === 0) return pick([...oddValues, undefined]);
    const copy = (Array.isArray(value) ? [...value] : { ...(value as object) }) as never;
    const key = pick(keys);
    return Object.assign(copy, { [key]: this.mutated(copy[key]) });
  }

  #maybe<Value>(value: Value, oneIn = 3): Value | undefined {
    return this.#dice.below(oneIn) === 0 ? value : undefined;
  }

  #job(): RequestOf<'add'>['jobs'][number] {
    const { below, pick } = this.#dice;
    const flag = () => this.#maybe(true);
    const onFailure = pick([undefined, 'fail', 'continue', 'ignore', 'remove'] as const);
    return {
      queue: pick(queueNames),
      id: this.#maybe(pick(ids), 2),
      name: pick(texts),
      data: pick(data).toWellFormed(),
      options: pick(texts),
      timestamp: this.nowMs,
      delay: this.#maybe(below(20_000)),
      priority: this.#maybe(below(3)),
      lifo: flag(),
      hasChildren: this.#maybe(true, 6),
      parent: this.#maybe({ queue: pick(queueNames), id: pick(ids), onFailure }, 2),
      deduplication: this.#maybe(
        {
          id: pick(['k', 'l']),
          ttl: this.#maybe(pick([1, 5000, 2 ** 40])),
          extend: flag(),
          replace: this.#maybe(true, 2),
          reschedule: flag(),
          keepLastIfActive: flag(),
        },
        2,
      ),
    };
  }

  #generators(): Generators {
    const { below, pick } = this.#dice;
    const { nowMs } = this;
    const flag = () => this.#maybe(true, 2);
    const [queue, id, text] = [pick(queueNames), pick(ids), pick(texts)];
    const job = { queue, id };
    const token = pick(['t', 't', 't', 'u', '0']);
    const held = { ...job, ...pick(this.claims.slice(-3)), token, nowMs };
    const limiter = this.#maybe({ max: 2, duration: 1000 }, 8);
    const worker = { token, name: this.#maybe(text), lockMs: 20_000, limiter };
    const failure = this.#maybe({ reason: text, stacktrace: this.#maybe(text) });
    const state = pick(['completed', 'failed'] as const);
    const lock = { name: pick(['m', 'm/']), fence: pick(this.fences.slice(-4)) ?? 1 };
    const scheduler = { queue, id: pick(['s', 's:1']), nowMs };
    const next = { timeMs: this.#maybe(nowMs + below(3) * 1000), options: text };
    const of = { index: pick(jobStates), attachment: this.#maybe({ id, kind: 'logs' as const }) };
    const keep = { count: this.#maybe(below(3), 2), ageMs: this.#maybe(10_000) };
    const field = pick(['max', 'duration', 'concurrency', 'opts.maxLenEvents', '7', '__proto__']);
    const value = this.#maybe(pick(['3', '2.5', '-1', 'Infinity', 'x']));
    const key = pick(ids);
    const ttlMs = this.#maybe(1 + below(20_000), 2);
    const expect = this.#maybe(pick([null, lock.fence]));
    return {
      add: () => ({
        jobs: Array.from({ length: 1 + below(3) }, () => this.#job()),
        skipsOrphans: flag(),
        nowMs,
      }),
      claim: () => ({ queue, worker, nowMs }),
      finish: () => ({
        ...held,
        state,
        returnValue: this.#maybe(text),
        failure,
        keep,
        metricPoints: this.#maybe(3),
        next: this.#maybe(worker),
      }),
      postpone: () => ({ ...held, delay: below(5000), failure, next: this.#maybe(worker) }),
      retry: () => ({ ...held, lifo: flag(), failure }),
      giveBack: () => held,
      awaitChildren: () => ({ ...held, child: this.#maybe(`${queue}:${id}`) }),
      extendLocks: () => ({ queue: held.queue, locks: [held], lockMs: 20_000 }),
      recoverStalled: () => ({ queue, stallsMax: below(2) }),
      updateData: () => ({ ...job, data: pick(data) }),
      updateProgress: () => ({ ...held, progress: text }),
      addLog: () => ({ ...pick([job, held]), row: text, keep: this.#maybe(2) }),
      clearLogs: () => ({ ...job, keep: below(2) }),
      changeDelay: () => ({ ...job, delay: below(5000), nowMs }),
      changePriority: () => ({ ...job, priority: below(3), lifo: flag() }),
      promoteOne: () => job,
      promoteAll: () => ({ queue }),
      retryFinished: () => ({ ...pick([job, held]), state, resetsMade: flag() }),
      retryAllFinished: () => ({ queue, state, beforeMs: nowMs }),
      setMeta: () => ({ queue, fields: [{ field, value }] }),
      pause: () => ({ queue, isPaused: this.#maybe(true) }),
      setRateLimit: () => ({ queue, durationMs: below(2000) }),
      upsertScheduler: () => ({
        ...scheduler,
        settings: { name: text, data: '{}', options: text, every: this.#maybe(1000, 2) },
        next,
      }),
      advanceScheduler: () => ({ ...scheduler, queue: held.queue, producer: held.id, next }),
      removeScheduler: () => scheduler,
      removeDeduplication: () => ({ queue, id: 'k', jobId: this.#maybe(id) }),
      publishEvent: () => ({ queue, event: ['custom', 'field', text], keep: 50 }),
      trimEvents: () => ({ queue, keep: below(20) }),
      clean: () => ({ queue, state: pick(jobStates), limit: pick([1, 10_000]) }),
      reportCleaned: () => ({ queue, count: 1 }),
      obliterate: () => ({ queue, force: flag() }),
      remove: () => ({ ...job, withChildren: flag() }),
      removeDependency: () => job,
      removeUnprocessedChildren: () => job,
      requestLock: () => ({ name: lock.name, leaseMs: 10_000, ifAvailable: flag() }),
      renewLock: () => ({ ...lock, leaseMs: below(20_000) }),
      releaseLock: () => lock,
      awaitLock: () => lock,
      awaitJob: () => ({ queue, knownDueMs: 0 }),
      count: () => ({ queue, of: [of], dueBeforeMs: this.#maybe(nowMs) }),
      countByPriority: () => ({ queue, priorities: [0, 1] }),
      deduplicatedJob: () => ({ queue, id: 'k' }),
      job: () => job,
      lastEvent: () => ({}),
      maxed: () => ({ queue }),
      meta: () => ({ queue }),
      metrics: () => ({ queue, kind: state }),
      page: () => ({ queue, of, start: below(5) - 2, end: below(5) - 2, isReversed: flag() }),
      rateLimitLeft: () => ({ queue }),
      readEvents: () => ({ queue, after: { timeMs: nowMs - 5000, number: 0 } }),
      scheduler: () => scheduler,
      stateOf: () => job,
      setKey: () => ({
        key,
        ...pick([{ json: '7' }, { json: text }, { base64: text }]),
        ttlMs,
        expect,
      }),
      setKeyValue: () => ({ key, json: text, ttlMs, expect }),
      renewKey: () => ({ key, ttlMs: ttlMs ?? 1, expect: expect ?? 1 }),
      incrementKey: () => ({ key, by: below(5) - 2, ttlMs }),
      deleteKey: () => ({ key, expect }),
      getKey: () => ({ key }),
      listKeys: () => ({ prefix: pick(['', key]), after: this.#maybe(id) }),
      eraseEvents: () => ({
        queue,
        chunk: { timeMs: nowMs, number: below(9) },
        numbers: [below(9)],
      }),
      eraseOutcomes: () => ({ session: id, sequence: below(3) }),
    };
  }
}
