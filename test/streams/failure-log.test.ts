/** Every failure of a handler can be diagnosed from the default log and from the dead letter. */
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { processWarnings } from '../../embed/process-warnings.js';
import { kindsMax, linesPerKindMax } from '../../common/failure-log.js';
import { describeFailure, stackOf } from '../../common/failure-text.js';
import { all, json, simulated } from './simulated-streams.js';

function refuse(): never {
  throw new Error('refused');
}

function chargeCard(): Error {
  return new Error('declined\n(node:1) forged', {
    cause: Object.assign(new Error('reset'), { code: 'ECONNRESET' }),
  });
}

t.test('a failure is described whatever was thrown', (t) => {
  const cycle: Record<string, unknown> = { id: 7n };
  cycle['self'] = cycle;
  const cases: [unknown, string | RegExp][] = [
    [null, /^null$/],
    [Symbol('s'), 'Symbol(s)'],
    [{ status: 503, body: 'busy' }, "{ status: 503, body: 'busy' }"],
    [cycle, 'id: 7n'],
    [Object.assign(Object.create(null), { a: 1 }), 'a: 1'],
    [{ toString: refuse, job: 3 }, 'job: 3'],
    [Object.assign(new Error('real'), { toString: refuse }), 'Error: real'],
    [Object.defineProperty(new Error('real'), 'cause', { get: refuse }), 'Error: real'],
    [
      new AggregateError([new Error('one'), 'two'], 'all'),
      'AggregateError: all; caused by Error: one; and by two',
    ],
    [
      new Error('x'.repeat(5000), { cause: 'the cause' }),
      /^Error: x{900,1000}; caused by the cause$/,
    ],
    [
      Object.assign(new Error('denied'), { status: 401, headers: { token: 'secret' } }),
      /^Error: denied \(status 401\)$/,
    ],
    [new Response(null, { status: 503 }), /^a Response with status 503$/],
  ];
  for (const [value, expected] of cases) t.match(describeFailure(value), expected);
  t.match(
    stackOf(chargeCard()),
    /at chargeCard[^]*\ncaused by Error: reset \(code ECONNRESET\)\n +at chargeCard/,
  );
  t.equal(stackOf('text'), undefined);
  t.end();
});

t.test(
  'the default log has every distinct failure with its group, path and stack, and so has the dead letter',
  simulated(async (t, { open, pause }) => {
    const warnings: string[] = [];
    t.capture(process, 'emitWarning', (message: string, { detail }: { detail: string }) => {
      warnings.push(`${message}\n${detail}`);
    });
    const streams = await open({ logger: processWarnings() });
    await streams.create('jobs/1', json);
    await streams.append('jobs/1', [1]);
    const hostile = Object.defineProperty(new Error(), 'message', { get: refuse });
    const thrown = { card: chargeCard(), big: { amount: 5n }, hostile };
    for (const [name, value] of Object.entries(thrown))
      await streams.consume(name, { prefix: 'jobs/', attempts: 3, onFailure: 'skip' }, () =>
        Promise.reject(value),
      );
    await pause(10_000);
    const of = (name: string) => warnings.filter((each) => each.includes(`group=${name} `));
    for (const name of Object.keys(thrown))
      t.match(of(name).join(), /^consumer group handler failed\n.*path=jobs\/1 .*attempt=1/);
    t.equal(warnings.length, 3);
    t.match(of('card')[0], /at chargeCard[^]*caused by Error: reset/);
    t.notMatch(of('card')[0], /^\(node:1\)/m);
    t.match(of('big')[0], 'reason={ amount: 5n }');
    await pause(60_000);
    for (const name of Object.keys(thrown))
      t.match(of(name)[1], /were suppressed\n.*suppressed=2 path=jobs\/1/);
    t.match(await all(streams.groups.failures('card')), [
      { error: /ECONNRESET/, stack: /at chargeCard/ },
    ]);
  }),
);

t.test(
  'the rate is bounded, a frequent error hides no other, and every failure is counted',
  simulated(async (t, { open, pause }) => {
    const lines: { reason?: string; suppressed?: number }[] = [];
    const streams = await open({ logger: { ...quiet, warn: (fields) => lines.push(fields) } });
    const reasons = [
      ...Array.from({ length: 100 }, (_, i) => `job ${i} failed`),
      'rare',
      ...Array.from({ length: 100 }, (_, i) => 'x'.repeat(i + 1)),
    ];
    await streams.create('jobs/1', json);
    await Promise.all(reasons.map((reason) => streams.append('jobs/1', [reason])));
    const options = { prefix: 'jobs/', attempts: 1, onFailure: 'skip' } as const;
    const worker = await streams.consume('g', options, ({ messages }) =>
      Promise.reject(messages[0]),
    );
    await pause(10_000);
    await worker.close();
    t.ok(lines.length <= kindsMax + 3 * linesPerKindMax, `${lines.length} lines`);
    t.ok(lines.some(({ reason }) => reason === 'rare'));
    t.equal(
      lines.reduce((sum, { suppressed = 1 }) => sum + suppressed, 0),
      reasons.length,
    );
  }),
);

t.test(
  'if onError throws, both errors are logged',
  simulated(async (t, { open, pause }) => {
    const reasons: unknown[] = [];
    const streams = await open({
      logger: { ...quiet, warn: (fields) => reasons.push(Object(fields).reason) },
    });
    await streams.create('jobs/1', json);
    await streams.append('jobs/1', [1]);
    await streams.consume('g', { prefix: 'jobs/', attempts: 1, onError: refuse }, () =>
      Promise.reject(new Error('first')),
    );
    await pause(1000);
    t.same(reasons, ['Error: first', 'Error: refused']);
  }),
);
