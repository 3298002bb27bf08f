/** Schedules whose instances differ, and what release 0.3.0 or an interrupted deletion may have left of one. */
import { createHash } from 'node:crypto';
import t from 'tap';
import { internal } from '../../../client/internal.js';
import type { Client, ScheduleOptions, StreamWorker, Tick } from '../../../index.js';
import { Machine } from '../../../index.js';
import { applyCommand } from '../../../streams/state/apply.js';
import { encodeCommand, currentVersion } from '../../../streams/state/stream-command.js';
import { fc, seeds } from '../../support/seeds.js';
import { codeOf, json, request, simulated } from '../../streams/simulated-streams.js';

const path = '__schedules/s/ticks';
const every = (seconds: number): string => `*/${seconds} * * * * *`;

/** Submits a command as a client of 0.3.0 could. */
async function submit(client: Client, command: Parameters<typeof encodeCommand>[0], data = '') {
  const options = { name: 'streams', apply: applyCommand, version: currentVersion };
  await using machine = await Machine[internal](client, options, { builtIn: {} });
  return (await machine.submit(encodeCommand(command, Buffer.from(data)))).reply;
}

const append = { op: 'append', path, closes: false, ...json } as const;

function oldSequence(timeMs: number, cron: string): string {
  const digest = createHash('sha256').update(`UTC ${cron}`).digest('hex').slice(0, 16);
  return `${new Date(timeMs).toISOString()} ${digest}`;
}

/** The multiples of a period after `fromMs` and up to `toMs`. */
function ticksBetween(seconds: number, fromMs: number, toMs: number): number[] {
  const [first, last] = [fromMs, toMs].map((ms) => Math.floor(ms / 1000 / seconds));
  const length = Math.max(0, (last ?? 0) - (first ?? 0));
  return Array.from({ length }, (_, i) => ((first ?? 0) + i + 1) * seconds * 1000);
}

const deployments = fc.array(
  fc.record({
    seconds: fc.constantFrom(2, 3, 5),
    missed: fc.constantFrom('all', 'all', 'latest'),
    handlerMs: fc.constantFrom(0, 300, 2500),
    startsInMs: fc.nat(4000),
    livesMs: fc.integer({ min: 5000, max: 20_000 }),
    outageMs: fc.constantFrom(0, 0, 0, 7000),
  }),
  { minLength: 10, maxLength: 10 },
);

// Both fixed seeds have found a fault. With the first, an expression catches up after another has skipped ticks.
for (const seed of [...seeds(3, 30), 59_153_862, 176_725_517])
  t.test(
    `instances with different expressions and options lose no tick, seed ${seed}`,
    simulated(async (t, { cluster, open, pause }) => {
      const nowMs = (): number => cluster.clock.wallMs();
      const gateways = [await open(), await open(), await open()];
      const [runs, owed] = [[] as number[], new Set<number>()];
      let [running, overlaps] = [0, 0];
      const start = (index: number, seconds: number, handlerMs: number, options: ScheduleOptions) =>
        gateways[index % 3]?.schedule(
          's',
          every(seconds),
          async ({ time }) => {
            overlaps += running++;
            await pause(handlerMs);
            runs.push(time.getTime());
            running -= 1;
          },
          { ...options, onError() {} },
        );
      const lives: Promise<unknown>[] = [];
      let outageEndMs = 0;
      for (const [index, plan] of (
        fc.sample(deployments, { seed, numRuns: 1 })[0] ?? []
      ).entries()) {
        const { seconds, missed, handlerMs, startsInMs, livesMs, outageMs } = plan;
        await pause(startsInMs);
        const worker = await start(index, seconds, handlerMs, { missed });
        const startedMs = Math.max(...cluster.nodes.map(({ clock }) => clock.wallMs()));
        const live = async (): Promise<void> => {
          await pause(livesMs);
          // An instance owes a tick only if it has had the chance to append it.
          while (nowMs() < outageEndMs + 10_000) await pause(1000);
          if (missed === 'all')
            for (const tick of ticksBetween(seconds, startedMs, nowMs() - 1000)) owed.add(tick);
          await worker?.close();
        };
        lives.push(live());
        if (outageMs === 0) continue;
        outageEndMs = nowMs() + outageMs;
        const down = cluster.nodes.slice(0, 2);
        for (const node of down) node.crash();
        await pause(outageMs);
        await Promise.all(down.map((node) => node.start()));
      }
      await Promise.all(lives);
      await gateways[0]?.schedule('s', '@yearly', ({ time }) => runs.push(time.getTime()));
      await pause(5000);
      t.ok(owed.size > 0);
      t.same(
        {
          lost: [...owed].filter((tick) => !runs.includes(tick)),
          repeated: runs.length - new Set(runs).size,
          overlaps,
        },
        { lost: [], repeated: 0, overlaps: 0 },
      );
    }),
  );

t.test(
  'a tick that is late survives the start of another expression, and a later rollback starts anew',
  simulated(async (t, { cluster, open, pause }) => {
    const { clock } = await cluster.leader();
    const runs: number[] = [];
    const originMs = Math.ceil(clock.wallMs() / 60_000) * 60_000;
    const record = ({ time }: Tick) => runs.push((time.getTime() - originMs) / 1000);
    const until = (second: number) => pause(originMs + second * 1000 - clock.wallMs());
    await until(0);
    const streams = await open();
    await (await streams.schedule('s', '10 * * * * *', record)).close();
    await until(11);
    const next = await streams.schedule('s', '40 * * * * *', record);
    const old = await streams.schedule('s', '10 * * * * *', record);
    await until(12);
    await old.close();
    t.same(runs.splice(0), [10]);
    await until(200);
    await next.close();
    await streams.schedule('s', '10 * * * * *', record, { missed: 'all' });
    await until(255);
    t.same(runs, [40, 100, 160, 250]);
  }),
);

t.test(
  'a tick that falls into a restart runs only if the old and the new expression share it',
  simulated(async (t, { cluster, open, pause }) => {
    const { clock } = await cluster.leader();
    const originMs = Math.ceil(clock.wallMs() / 60_000) * 60_000;
    const until = (second: number) => pause(originMs + second * 1000 - clock.wallMs());
    const runs: string[] = [];
    await until(0);
    const streams = await open();
    const start = (name: string, seconds: string) =>
      streams.schedule(
        name,
        `${seconds} * * * * *`,
        ({ time }) => runs.push(`${name} ${time.getUTCSeconds()}`),
        { missed: 'all' },
      );
    for (const name of ['shared', 'moved']) await (await start(name, '20')).close();
    await until(30);
    await Promise.all([start('shared', '10,20,40'), start('moved', '10,25')]);
    await until(45);
    t.same(runs, ['shared 20', 'shared 40']);
  }),
);

t.test(
  'an expression that returns has missed nothing, even if its replacement never ticked',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    let runs = 0;
    const start = (cron: string) =>
      streams.schedule('s', cron, () => (runs += 1), { missed: 'all' });
    await (await start(every(10))).close();
    await start('@yearly');
    await pause(100_000);
    await start(every(10));
    await pause(10_000);
    t.equal(runs, 1);
  }),
);

t.test(
  'retried dead letters run one at a time, and not beside a tick',
  simulated(async (t, { open, pause }) => {
    const gateways = [await open(), await open(), await open()] as const;
    const [failed, done] = [new Set<number>(), new Set<number>()];
    let [running, overlaps, fails] = [0, 0, true];
    const handler = async ({ time }: Tick) => {
      (fails ? failed : done).add(time.getTime());
      if (fails) throw new Error('no');
      overlaps += running++;
      await pause(1500);
      running -= 1;
    };
    for (const streams of gateways)
      await streams.schedule('s', every(2), handler, { attempts: 1, onError() {} });
    await pause(9000);
    fails = false;
    while (running === 0) await pause(100);
    t.equal(await gateways[0].groups.retry('s'), failed.size);
    await pause(20_000);
    t.ok(failed.size >= 4 && done.size > failed.size + 3);
    t.same([overlaps, [...failed].filter((tick) => !done.has(tick))], [0, []]);
  }),
);

t.test(
  'a retried dead letter runs although another group keeps its tick in the stream',
  simulated(async (t, { open, pause }) => {
    const streams = await open();
    const [failed, done] = [new Set<number>(), new Set<number>()];
    let fails = true;
    const handler = ({ time }: Tick) => {
      (fails ? failed : done).add(time.getTime());
      if (fails) throw new Error('no');
    };
    await (await streams.consume('audit', { prefix: '__schedules/' }, () => {})).close();
    await streams.schedule('s', every(2), handler, { attempts: 1, onError() {} });
    await pause(9000);
    fails = false;
    await pause(4000);
    t.equal(await streams.groups.retry('s'), failed.size);
    await pause(10_000);
    t.ok(failed.size >= 4);
    t.same(
      [...failed].filter((tick) => !done.has(tick)),
      [],
    );
  }),
);

t.test(
  'the stream of a schedule can be read, but not changed',
  simulated(async (t, { open }) => {
    const streams = await open();
    await streams.schedule('s', '@yearly', () => t.fail('the job ran'));
    const tick = new Date().toISOString();
    for (const name of [path, path.replace('_', '%5F')]) {
      const post = {
        method: 'POST',
        headers: { 'content-type': json.contentType },
        body: `"${tick}"`,
      };
      const close = { method: 'POST', headers: { 'stream-closed': 'true' } };
      const requests = [post, close, { method: 'DELETE' }, { method: 'PUT' }, { method: 'GET' }];
      const responses = await Promise.all(requests.map((init) => request(streams, name, init)));
      t.same(
        responses.map(({ status }) => status),
        [400, 400, 400, 400, 200],
      );
    }
    const { nextOffset = '' } = (await streams.inspect(path)) ?? {};
    const calls = [
      streams.append(path, [tick]),
      streams.pipe(path, [[tick]]),
      streams.closeStream(path),
      streams.delete(path),
      streams.trim(path, nextOffset),
      streams.create('__schedules/s/other'),
      streams.fork(path, '__schedules/new/ticks'),
    ];
    t.same(new Set(await Promise.all(calls.map(codeOf))), new Set(['INVALID_ARGUMENT']));
  }),
);

for (const [damage, command, data] of [
  ['closed', { ...append, closes: true }, ''],
  ['given a sequence', { ...append, sequence: 'z' }, '"text",'],
  ['deleted', { op: 'delete', path }, ''],
] as const)
  t.test(
    `a schedule continues after its stream was ${damage}`,
    simulated(async (t, { open, pause, admin, cluster }) => {
      const { clock } = await cluster.leader();
      const [runs, errors] = [[] as number[], [] as string[]];
      const options = {
        missed: 'all',
        onError: (error: unknown) => errors.push(String(error)),
      } as const;
      const start = async (): Promise<StreamWorker> =>
        (await open()).schedule('s', every(5), ({ time }) => runs.push(time.getTime()), options);
      await pause(5500 - (clock.wallMs() % 5000));
      const startMs = clock.wallMs();
      await start();
      await pause(6000);
      t.equal((await submit(admin, command, data)).code, 'DONE');
      await start();
      await pause(20_000);
      t.same(runs, ticksBetween(5, startMs, clock.wallMs()));
      t.same(
        errors.map((error) => error.endsWith('it is not a tick')),
        data === '' ? [] : [true],
      );
    }),
  );

t.test(
  'a schedule of 0.3.0 continues with an expression that is now refused',
  simulated(async (t, { open, pause, admin, cluster }) => {
    const { clock } = await cluster.leader();
    const streams = await open();
    const cron = '*/10 * * * ? *';
    const [runs, errors] = [[] as number[], [] as string[]];
    const options = {
      missed: 'all',
      onError: (error: unknown) => errors.push(String(error)),
    } as const;
    const start = (name: string) =>
      streams.schedule(name, cron, ({ time }) => runs.push(time.getTime()), options);
    const group = { prefix: '__schedules/s/', onFailure: 'skip', trim: true } as const;
    await (await streams.consume('s', group, () => {})).close();
    await submit(admin, { op: 'create', path, isClosed: false, ...json });
    const startMs = clock.wallMs();
    await submit(admin, { ...append, sequence: oldSequence(startMs, cron) });
    await pause(31_000 - (startMs % 10_000));
    await (await start('s')).close();
    await start('s');
    await pause(10_000);
    t.same(runs, ticksBetween(10, startMs, clock.wallMs()));
    t.match(errors.join(), /schedule s continues as before, .* use '\*\/10 \* \* \* \*'/);
    t.equal(await codeOf(start('other')), 'INVALID_ARGUMENT');
    const { stream } = await submit(admin, append);
    t.match(stream?.sequence, /^\S+Z [\da-f]+$/, '0.3.0 can read the sequence');
    t.ok(stream?.sequence?.endsWith(oldSequence(0, cron).slice(-16)));
  }),
);

t.test(
  'an interrupted deletion leaves no ticks to a later schedule, and can be repeated',
  simulated(async (t, { open, pause, admin, cluster }) => {
    const { clock } = await cluster.leader();
    const streams = await open();
    const leave = async (): Promise<void> => {
      const nowMs = clock.wallMs();
      await submit(admin, { op: 'create', path, isClosed: false, ...json });
      const sequence = oldSequence(nowMs, every(5));
      await submit(admin, { ...append, sequence }, `${JSON.stringify(new Date(nowMs))},`);
    };
    await leave();
    t.same([await streams.groups.delete('s'), await streams.inspect(path)], [true, undefined]);
    await leave();
    await pause(30_500 - (clock.wallMs() % 5000));
    const [runs, startMs] = [[] as number[], clock.wallMs()];
    await streams.schedule('s', every(5), ({ time }) => runs.push(time.getTime()), {
      missed: 'all',
    });
    await pause(11_000);
    t.same(runs, ticksBetween(5, startMs, clock.wallMs()));
  }),
);
