/** Schedules in virtual time. */
import t from 'tap';
import type { ScheduleOptions, Tick } from '../../index.js';
import { Streams } from '../../index.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { all, codeOf, simulated } from './simulated-streams.js';

const gapsOf = (times: readonly number[]) =>
  times.slice(1).map((time, i) => (time - (times[i] ?? 0)) / 1000);

t.test(
  'each tick runs once and on time, whatever the clocks of the instances say',
  simulated(async (t, { cluster, pause }) => {
    const runs: [timeMs: number, lateMs: number][] = [];
    const leader = await cluster.leader();
    for (const skewMs of [3_600_000, -3_600_000]) {
      const streams = await Streams.open(
        cluster.client(`skew ${skewMs}`, new ProcessClock(cluster.clock, skewMs)),
      );
      await streams.schedule('s', '*/10 * * * * *', ({ time }) =>
        runs.push([time.getTime(), leader.clock.wallMs() - time.getTime()]),
      );
    }
    await pause(60_000);
    t.same(gapsOf(runs.map(([timeMs]) => timeMs)), [10, 10, 10, 10, 10]);
    t.same(
      runs.filter(([, lateMs]) => lateMs < 0 || lateMs > 500),
      [],
    );
  }),
);

t.test(
  'after an outage the latest tick runs, or all of them, also if a new expression shares them',
  simulated(async (t, { open, pause, cluster }) => {
    const streams = await open();
    const leader = await cluster.leader();
    const runs = { latest: [] as number[], all: [] as number[], changed: [] as number[] };
    const run = async (other: string) => {
      const record = (name: keyof typeof runs) => (tick: Tick) =>
        runs[name].push(tick.time.getTime());
      const workers = [
        await streams.schedule('latest', '*/10 * * * * *', record('latest')),
        await streams.schedule('all', '*/10 * * * * *', record('all'), { missed: 'all' }),
        await streams.schedule('changed', other, record('changed')),
      ];
      await pause(11_000 - (leader.clock.wallMs() % 10_000));
      await Promise.all(workers.map((worker) => worker.close()));
    };
    await run('*/10 * * * * *');
    await pause(40_000);
    await run('0,10,20,30,40,50 * * * * *');
    t.same([runs.latest, runs.all, runs.changed].map(gapsOf), [
      [40, 10],
      [10, 10, 10, 10, 10],
      [40, 10],
    ]);
    t.equal(await streams.groups.delete('all'), true);
    t.same(
      (await all(streams.list())).map(({ path }) => path),
      ['__schedules/changed/ticks', '__schedules/latest/ticks'],
    );
  }),
);

t.test(
  'runs do not overlap, and a tick that keeps failing becomes a dead letter',
  simulated(async (t, { open, pause }) => {
    const gateways = [await open(), await open()] as const;
    await gateways[0].consume('everything', { prefix: '' }, () =>
      t.fail('a tick reached another group'),
    );
    const runs: Tick[] = [];
    let isRunning = false;
    let fails = true;
    const handler = async (tick: Tick) => {
      if (isRunning) t.fail('two runs overlap');
      isRunning = true;
      runs.push(tick);
      await pause(2500);
      isRunning = false;
      if (fails && tick.time.getTime() === runs[0]?.time.getTime()) throw new Error('no');
    };
    for (const streams of gateways)
      await streams.schedule('s', '* * * * * *', handler, { attempts: 2, onError() {} });
    await pause(14_000);
    t.same(
      runs.slice(0, 4).map(({ attempt }) => attempt),
      [1, 2, 1, 1],
    );
    t.ok(
      gapsOf(runs.map(({ time }) => time.getTime()))
        .slice(1)
        .every((gap) => gap >= 2),
      'ticks during a run are skipped',
    );
    fails = false;
    for (const streams of gateways) await streams.close();
    const streams = await open();
    const retried: number[] = [];
    await streams.schedule('s', '* * * * * *', ({ time }) => retried.push(time.getTime()));
    t.equal(await streams.groups.retry('s'), 1);
    await pause(1000);
    t.ok(retried.includes(runs[0]?.time.getTime() ?? 0));
  }),
);

t.test(
  'mistakes are rejected and change nothing',
  simulated(async (t, { open }) => {
    const streams = await open();
    const start = (cron: unknown, options: object = {}) =>
      streams.schedule('s', cron as string, () => {}, options as ScheduleOptions);
    for (const cron of [
      '',
      '* * *',
      '61 * * * *',
      '0 0 30 2 *',
      '2030-01-01T00:00:00',
      'every day',
      5,
      '*/0 * * * *',
      '0 12 * * ? *',
    ])
      await t.rejects(
        start(cron),
        { code: 'INVALID_ARGUMENT', message: /^invalid cron expression/ },
        String(cron),
      );
    await t.rejects(start('@daily', { timeZone: 'Berlin' }), /unknown time zone 'Berlin'/);
    await t.rejects(start('@daily', { timezone: 'UTC' }), /has no option 'timezone'/);
    t.same([await streams.groups.list(), await all(streams.list())], [[], []]);
    await streams.consume('s', { prefix: 'a/' }, () => {});
    t.equal(await codeOf(start('@daily')), 'STREAM_CONFLICT');
  }),
);
