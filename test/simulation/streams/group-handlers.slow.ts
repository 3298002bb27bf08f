/** What a worker gives to its handler, and what it accepts from it. */
import { getEventListeners } from 'node:events';
import t from 'tap';
import { deferred } from '../../../common/call-scope.js';
import { all, json, simulated } from '../../streams/simulated-streams.js';

t.test(
  'each append has its own signal, which is not aborted after its handler has returned',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    await streams.create('jobs', json);
    for (let i = 0; i < 12; i += 1) await streams.append('jobs', [i]);
    const listeners: number[] = [];
    const aborted: unknown[] = [];
    const worker = await streams.consume('g', { prefix: 'jobs' }, async ({ messages, signal }) => {
      listeners.push(getEventListeners(signal, 'abort').length);
      signal.addEventListener('abort', () => aborted.push(...messages));
      if (messages[0] === 11) await pause(1500);
    });
    await pause(1000);
    await worker.close({ timeoutMs: 0 });
    t.same(listeners, Array(12).fill(0));
    t.same(aborted, [11]);
  }),
);

t.test(
  'any thrown value counts as an attempt, and is recorded with its causes',
  simulated(async (t, { open, pause }) => {
    const revoked = Proxy.revocable({}, {});
    revoked.revoke();
    const cycle = new Error('again');
    cycle.cause = cycle;
    const refused = new AggregateError([new Error('connect ECONNREFUSED')]);
    const cases: [unknown, string][] = [
      [undefined, 'undefined'],
      [{ message: 'plain' }, 'plain'],
      [revoked.proxy, 'an object that cannot be converted to text'],
      [
        new TypeError('fetch failed', { cause: refused }),
        'TypeError: fetch failed; caused by AggregateError; caused by Error: connect ECONNREFUSED',
      ],
      [cycle, Array(5).fill('Error: again').join('; caused by ')],
      [`a${'😀'.repeat(600)}`, `a${'😀'.repeat(511)}`],
    ];
    const streams = await open();
    for (const index of cases.keys()) {
      await streams.create(`jobs/${index}`, json);
      await streams.append(`jobs/${index}`, [index]);
    }
    let reports = 0;
    const options = { prefix: 'jobs/', attempts: 1, onError: () => void (reports += 1) };
    const worker = await streams.consume('g', options, ({ messages }) => {
      throw cases[Number(messages[0])]?.[0];
    });
    await pause(1000);
    await worker.close();
    const failures = await all(streams.groups.failures('g'));
    t.same(
      Object.fromEntries(failures.map(({ path, error }) => [path, error])),
      Object.fromEntries(cases.map(([, text], index) => [`jobs/${index}`, text])),
    );
    t.equal(reports, cases.length);
  }),
);

t.test(
  'many long failures at once do not exceed the size of a command',
  simulated(async (t, { open, pause }) => {
    const count = 1024;
    const streams = await open();
    const content = Buffer.alloc(4096);
    await Promise.all(
      Array.from({ length: count }, (_, i) => streams.create(`jobs/${i}`, { content })),
    );
    const codes = new Set<unknown>();
    const onError = (error: unknown) => void codes.add((error as { code?: string }).code);
    const options = { prefix: 'jobs/', attempts: 1, concurrency: count, onError };
    const running = deferred<void>();
    let started = 0;
    await streams.consume('g', { ...options, onFailure: 'skip' }, async ({ data }) => {
      if ((started += 1) === count) running.resolve();
      await running.promise;
      // JSON has six bytes for each of these characters.
      throw new Error(`cannot parse ${data.toString()}`);
    });
    await pause(3000);
    t.has(await streams.groups.list(), [{ deadLetters: count, pendingBytes: 0 }]);
    t.same([...codes], [undefined]);
  }),
);
