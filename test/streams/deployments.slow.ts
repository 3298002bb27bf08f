/**
 * Three application instances with a group, schedules and resumable replies go through 20 rolling deployments under load.
 * The first half crosses the start of daylight saving time. During a loss of quorum all clocks move to just before its end.
 */
import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { connect, Streams } from '../../index.js';
import { createResumableStreamContext } from '../../streams/resumable.js';
import { until } from '../support/embedded-cluster.js';
import { skipFileAtQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Fields } from './calendar-oracle.js';
import { expectedTicks, readingsOf } from './calendar-oracle.js';
import type { AppEvent, AppMessage, AppSettings, Job } from './deployed-app-main.js';
import { all, json } from './simulated-streams.js';
import { StreamsProcesses } from './streams-processes.js';

// Every run simulates these deployments, in test/simulation/streams.
skipFileAtQuickSize(t);

const deployments = 20;
const [killedIn, outageAfter] = [4, 10];
const waitMsMax = 300_000;
const lanes = 16;
/** Enough for the run to include a slow job, which is every 300th. */
const jobsPerDeployment = 40;
const leaseMsOf = (generation: number): number => 6000 + 1000 * (generation % 3);
const springMs = Date.parse('2027-03-28T01:00Z');
const autumnMs = Date.parse('2027-10-31T01:00Z');
const nightly = '0 2,14 25-31 3,10 *';
const timeZone = 'Europe/Berlin';

/** In seconds. Deployments alternate between two expressions, and the one before the outage has neither. */
const periodOf = (generation: number): number => 2 + (generation % 2);
const pulseOf = (generation: number): string => (generation <= outageAfter ? 'spring' : 'autumn');

function settingsOf(generation: number, slot: number): AppSettings {
  const missed = slot === 0 || generation % 2 === 1 ? 'all' : 'latest';
  const pulse = generation === outageAfter ? '@yearly' : `*/${periodOf(generation)} * * * * *`;
  return {
    name: `${generation}.${slot}`,
    concurrency: 2 + (generation % 5),
    attempts: 4 + (generation % 2),
    leaseMs: leaseMsOf(generation),
    schedules: [
      ['nightly', nightly, { timeZone, missed }],
      [pulseOf(generation), pulse, { missed }],
    ],
  };
}

class App {
  readonly child: ChildProcess;
  readonly ready: Promise<unknown>;
  readonly ended: Promise<unknown>;
  /** For each reply in order: `complete`, `interrupted`, or what was wrong. */
  readonly replies: Promise<string>[] = [];
  log = '';
  readonly #ledger: string;

  constructor(world: World, generation: number, slot: number) {
    const settings = settingsOf(generation, slot);
    this.#ledger = join(world.directory, `${settings.name}.jsonl`);
    writeFileSync(this.#ledger, '');
    const main = new URL('deployed-app-main.js', import.meta.url);
    this.child = fork(main, [this.#ledger, JSON.stringify(settings)], {
      execArgv: [],
      env: { ...process.env, LOGLOG_CLUSTER: world.addresses.join() },
      stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
    });
    this.child.stderr?.on('data', (data: Buffer) => (this.log += data.toString()));
    this.ended = once(this.child, 'close');
    const failed = this.ended.then(() => Promise.reject(new Error(`it has ended: ${this.log}`)));
    this.ready = Promise.race([once(this.child, 'message'), failed]);
    this.child.on('message', (message: AppMessage) => {
      if (message !== 'ready') this.replies.push(resume(world.streams, message));
    });
  }

  get events(): AppEvent[] {
    const lines = readFileSync(this.#ledger, 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line) as AppEvent);
  }
}

interface World {
  readonly directory: string;
  readonly addresses: readonly string[];
  readonly streams: Streams;
}

async function resume(
  streams: Streams,
  { id, text }: Exclude<AppMessage, 'ready'>,
): Promise<string> {
  let received = text.slice(0, 3);
  try {
    const reply = await createResumableStreamContext({ streams }).resumeExistingStream(id, 3);
    if (reply === null) return 'complete';
    for await (const piece of reply ?? []) received += piece;
    return received === text ? 'complete' : `${id} is '${received}'`;
  } catch (error) {
    const isClosed = (error as { code?: string }).code === 'STREAM_CLOSED';
    return isClosed && text.startsWith(received) ? 'interrupted' : `${id}: ${String(error)}`;
  }
}

/** The wall clock of the processes that are started from now on. */
function shiftedClock(directory: string): { set(timeMs: number): void; nowMs(): number } {
  const file = join(directory, 'shift');
  const preload = new URL('../support/shifted-clock.js', import.meta.url);
  process.env['CLOCK_SHIFT_FILE'] = file;
  process.env['NODE_OPTIONS'] = `--import ${preload.href}`;
  let shiftMs = 0;
  return {
    set(timeMs) {
      shiftMs = timeMs - Date.now();
      writeFileSync(`${file}.new`, String(shiftMs));
      renameSync(`${file}.new`, file);
    },
    nowMs: () => Date.now() + shiftMs,
  };
}

/** Adds each acknowledged job to `jobs`. */
async function enqueue(streams: Streams, jobs: Job[], signal: AbortSignal): Promise<void> {
  for (let id = 1; !signal.aborted; id += 1) {
    const kind =
      id % 300 === 0 ? 'slow' : id % 41 === 0 ? 'poison' : id % 7 === 0 ? 'flaky' : 'plain';
    const job: Job = { id, kind };
    await streams.append(`jobs/${id % lanes}`, job).then(
      () => jobs.push(job),
      () => {},
    );
    await sleep(20);
  }
}

async function checkJobs(
  t: Test,
  streams: Streams,
  jobs: Job[],
  events: AppEvent[],
): Promise<void> {
  const done = new Set(events.flatMap((event) => (event.type === 'job' ? event.id : [])));
  const letters = (await all(streams.groups.failures('jobs'))).map(({ data, error }) => {
    const [{ id }] = JSON.parse(String(data)) as [Job];
    return error.includes(`injected: poison job ${id}`) ? id : error;
  });
  const poisoned = jobs.filter(({ kind }) => kind === 'poison').map(({ id }) => id);
  t.ok(poisoned.length > 0 && jobs.some(({ kind }) => kind === 'slow'), `${jobs.length} jobs`);
  t.same(
    jobs.filter(({ id, kind }) => kind !== 'poison' && !done.has(id)),
    [],
    'every job is done',
  );
  t.same(
    poisoned.filter((id) => !letters.includes(id)),
    [],
    'or a dead letter with its reason',
  );
  const groups = await streams.groups.list();
  t.same(
    groups.filter((group) => group.missedBytes + group.parked > 0),
    [],
  );
  t.same(
    groups.filter(({ deadLetters }) => deadLetters > 0).map(({ name }) => name),
    ['jobs'],
  );
}

/** `owed` must have run, and any other tick must be `allowed`. */
function checkTicks(
  t: Test,
  name: string,
  events: AppEvent[],
  owed: number[],
  isAllowed: (timeMs: number) => boolean,
): void {
  const runs = events
    .flatMap((event) => (event.type === 'tick' && event.name === name ? event : []))
    .sort((a, b) => a.run[0] - b.run[0]);
  const times = runs.map(({ timeMs }) => timeMs);
  // A run whose lease has ended may overlap the next.
  const leased = runs.filter(({ isAborted }) => !isAborted);
  const faults = {
    lost: owed.filter((timeMs) => !times.includes(timeMs)),
    unexpected: times.filter((timeMs) => !isAllowed(timeMs)),
    repeated: runs.filter(({ timeMs, attempt }, i) => attempt === 1 && times.indexOf(timeMs) < i),
    overlapping: leased.filter(({ run }, i) => run[0] < (leased[i - 1]?.run[1] ?? 0)),
  };
  t.ok(owed.length > 0, `${owed.length} ticks of ${name}`);
  t.same(faults, { lost: [], unexpected: [], repeated: [], overlapping: [] }, name);
}

function nightlyTicks(untilMs: number): number[] {
  const listed = (...values: number[]) => ({ text: values.join(), values });
  const days = listed(25, 26, 27, 28, 29, 30, 31);
  const weekdays = { ...listed(0, 1, 2, 3, 4, 5, 6), text: '*' };
  const fields: Fields = [listed(0), listed(2, 14), days, listed(3, 10), weekdays];
  return expectedTicks(fields, readingsOf(timeZone, springMs - 3_600_000, untilMs, 3_600_000));
}

/** A process that is killed takes its count of suppressed failures with it. */
function checkLog(t: Test, apps: readonly App[]): void {
  const counts = apps.map(({ events, log, child }) => {
    const logged =
      log.match(/consumer group handler failed\n.*reason=(Error: )?injected/g)?.length ?? 0;
    const suppressed = [...log.matchAll(/suppressed=(\d+).*reason=(?:Error: )?injected/g)];
    const reported = suppressed.reduce((sum, [, count]) => sum + Number(count), logged);
    const injected = events.filter(({ type }) => type === 'failure').length;
    return { injected, reported, isKilled: child.signalCode === 'SIGKILL' };
  });
  t.ok(
    counts.some(({ injected }) => injected > 0),
    `${counts.reduce((sum, each) => sum + each.injected, 0)} failures`,
  );
  t.same(
    counts.filter(({ injected, reported, isKilled }) => !isKilled && injected !== reported),
    [],
    'every failure is logged or counted',
  );
}

async function checkReplies(t: Test, apps: readonly App[]): Promise<void> {
  const results = await Promise.all(apps.map(({ replies }) => Promise.all(replies)));
  const faults = results.flatMap((own, index) => {
    const generation = Math.floor(index / 3);
    // The clocks move by months during the outage, so a stream forgets the producer of the reply in progress.
    const cut = generation === outageAfter ? own.indexOf('interrupted') : -1;
    return own.flatMap((result, i) =>
      result === 'complete' || (result === 'interrupted' && (i === cut || i === own.length - 1))
        ? []
        : `deployment ${generation}, reply ${i} of ${own.length}: ${result}`,
    );
  });
  t.ok(results.flat().includes('complete'), `${results.flat().length} replies`);
  t.same(
    faults,
    [],
    'a reply is complete, unless its instance has stopped or the clocks have moved',
  );
}

/** Starts three instances. Each replaces a different old one when it is ready. */
async function deploy(world: World, apps: App[], generation: number): Promise<void> {
  const old = apps.slice(-3);
  const replace = async (slot: number): Promise<void> => {
    const app = new App(world, generation, slot);
    apps.push(app);
    await app.ready;
    const signal = generation === killedIn && slot === 0 ? 'SIGKILL' : 'SIGTERM';
    old[(slot + generation) % 3]?.child.kill(signal);
  };
  await Promise.all([0, 1, 2].map(replace));
}

/** Waits until the newest instances have each begun a reply, and the load has advanced. */
function inService(apps: readonly App[], jobs: readonly Job[]): Promise<void> {
  const wanted = jobs.length + jobsPerDeployment;
  return until(
    'jobs and replies',
    () => jobs.length >= wanted && apps.slice(-3).every(({ replies }) => replies.length > 0),
    waitMsMax,
  );
}

/** An expression that returns within a minute catches up, so it owes the ticks between its first and last deployment. */
function pulseTicks(name: string, readyMs: readonly number[]): number[] {
  return [2, 3].flatMap((seconds) => {
    const times = readyMs.filter(
      (_, each) => each !== outageAfter && pulseOf(each) === name && periodOf(each) === seconds,
    );
    const [first = 0, last = 0] = [times[0], times.at(-1)].map((ms = 0) =>
      Math.floor(ms / 1000 / seconds),
    );
    return Array.from({ length: last - first }, (_, i) => (first + 1 + i) * seconds * 1000);
  });
}

t.test('every job, tick, reply and failure is accounted for', async (t) => {
  const apps: App[] = [];
  const directory = await temporaryDirectory(t, async () => {
    for (const { child } of apps) child.kill('SIGKILL');
  });
  const clock = shiftedClock(directory);
  clock.set(springMs - 1_800_000);
  const cluster = await StreamsProcesses.start(t, 3);
  await using client = await connect(cluster.addresses);
  await using streams = await Streams.open(client, { replica: false });
  const drained = (...names: string[]): Promise<void> =>
    until(
      `the backlog of ${names.join()}`,
      async () =>
        (await streams.groups.list()).every(
          (group) => !names.includes(group.name) || group.pendingBytes === 0,
        ),
      waitMsMax,
    );
  for (let lane = 0; lane < lanes; lane += 1) await streams.create(`jobs/${lane}`, json);
  // However long the instances take to start, the schedule is older than its first tick.
  await (await streams.schedule('nightly', nightly, () => {}, { timeZone })).close();
  clock.set(springMs - 15_000);
  const stopLoad = new AbortController();
  t.teardown(() => stopLoad.abort());
  const jobs: Job[] = [];
  const load = enqueue(streams, jobs, stopLoad.signal);
  const readyMs: number[] = [];
  for (let generation = 0; generation <= deployments; generation += 1) {
    await deploy({ directory, addresses: cluster.addresses, streams }, apps, generation);
    readyMs.push(clock.nowMs());
    await inService(apps, jobs);
    if (generation !== outageAfter) continue;
    await Promise.all(apps.slice(0, -3).map(({ ended }) => ended));
    await until('daylight saving time', () => clock.nowMs() > springMs + 1000);
    await drained('spring');
    const leader = await cluster.leader(client);
    const down = [leader, ...cluster.ids.filter((id) => id !== leader).slice(1)];
    await cluster.killNodes(down);
    // Every lease must expire during the outage.
    const expiredMs = clock.nowMs() + leaseMsOf(generation);
    await until('the end of the leases', () => clock.nowMs() > expiredMs + 1000);
    clock.set(autumnMs - 10_000);
    await Promise.all(down.map((id) => cluster.restart(id)));
  }
  stopLoad.abort();
  await load;
  const nights = nightlyTicks(autumnMs);
  const eventsNow = (): AppEvent[] => apps.flatMap(({ events }) => events);
  await until(
    'the last night',
    () => eventsNow().some((event) => event.type === 'tick' && event.timeMs === nights.at(-1)),
    waitMsMax,
  );
  await drained('jobs', 'nightly', 'autumn');
  for (const { child } of apps.slice(-3)) child.kill('SIGTERM');
  await Promise.all(apps.map(({ ended }) => ended));
  const events = eventsNow();
  await checkJobs(t, streams, jobs, events);
  checkTicks(t, 'nightly', events, nights, (timeMs) => nights.includes(timeMs));
  for (const name of ['spring', 'autumn'])
    checkTicks(
      t,
      name,
      events,
      pulseTicks(name, readyMs),
      (ms) => ms % 2000 === 0 || ms % 3000 === 0,
    );
  checkLog(t, apps);
  await checkReplies(t, apps);
});
