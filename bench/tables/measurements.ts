/** One run of each published table. Every system is started anew, and `control` is a second instance of LogLog. */
import { chmod, mkdtemp } from 'node:fs/promises';
import { join } from 'node:path';
import type { Contender } from '../contender.js';
import { repeat } from '../driving.js';
import type { Defer } from '../jobs/backends.js';
import { systems as backends } from '../jobs/backends.js';
import { takeTurn } from '../jobs/turn.js';
import type { KeyValueStore } from '../keys/cluster-clients.js';
import { startCluster } from '../keys/clusters.js';
import { firstGetRate, forEachKey } from '../keys/first-gets.js';
import { rateOf, systems as stores } from '../keys/stores.js';
import { loglog } from '../loglog.js';
import { etcd } from '../peers/etcd.js';
import { jetstream, jetstreamSynced } from '../peers/jetstream.js';
import { redis } from '../peers/redis.js';
import { ursula } from '../peers/ursula.js';
import { figureOfTurn } from '../results.js';
import { inTurns, run } from '../run.js';
import { loglogStreams } from '../streams/loglog-streams.js';
import type { Workload } from '../workloads.js';
import { streamWorkloads, workloads } from '../workloads.js';
import type { TableName, Turns } from './layout.js';

export interface RunContext {
  readonly directory: string;
  /** The directory in which the clients of etcd and NATS are installed. */
  readonly clients: string;
  readonly defer: Defer;
  readonly signal: AbortSignal;
}

const rounds = 4;
const turnMs = 400;

/** With one call at a time, a node needs about this long to compile its code. */
const warmUpSeconds = 10;

const keyCount = 10_000;

export const measurements: Record<TableName, (context: RunContext) => Promise<Turns>> = {
  log: (context) =>
    measureContenders(
      [loglog, { ...loglog, name: 'control' }, etcd, jetstream, jetstreamSynced, redis],
      workloads.filter(({ name }) => /^(100B-1|100B-256|1MiB|read-1KiB|tail)$/.test(name)),
      context,
    ),
  http: (context) =>
    measureContenders(
      [loglogStreams, { ...loglogStreams, name: 'control' }, ursula],
      streamWorkloads.filter(({ name }) => name !== 'http-sse-1000'),
      context,
    ),
  jobs: measureJobs,
  keys: measureKeys,
  'cluster-keys': async (context) => ({
    ...(await measureClusterKeys(context, false)),
    ...(await measureClusterKeys(context, true)),
  }),
};

/** Rotation gives each system the same predecessor in every round, so the order must differ between runs. */
function shuffled<Item>(items: readonly Item[]): Item[] {
  return items
    .map((item) => ({ item, rank: Math.random() }))
    .toSorted((one, other) => one.rank - other.rank)
    .map(({ item }) => item);
}

/** Starts each system in a directory of its own. `start` resolves with undefined if the server is not installed. */
async function startAll<Name extends string, System>(
  names: readonly Name[],
  { directory, signal }: RunContext,
  start: (name: Name, directory: string) => Promise<System | undefined>,
): Promise<(readonly [Name, System])[]> {
  // PostgreSQL runs as another user.
  await chmod(directory, 0o755);
  const started: (readonly [Name, System])[] = [];
  for (const name of shuffled(names)) {
    signal.throwIfAborted();
    const system = await start(name, await mkdtemp(join(directory, `${name}-`)));
    if (system === undefined) throw notInstalled(name);
    started.push([name, system]);
  }
  return started;
}

function notInstalled(name: string): Error {
  return new Error(`${name} is not installed; see bench/README.md`);
}

async function turnsOf<System, Result>(
  { signal }: RunContext,
  systems: readonly (readonly [string, System])[],
  warmUpRounds: number,
  turn: (system: System) => Promise<Result>,
): Promise<Record<string, Result[]>> {
  const results = await inTurns(systems, { rounds, warmUpRounds }, ([, system]) => {
    signal.throwIfAborted();
    return turn(system);
  });
  return Object.fromEntries(systems.map(([name], index) => [name, results[index] ?? []]));
}

async function measureContenders(
  contenders: readonly Contender[],
  chosen: readonly Workload[],
  { directory, signal }: RunContext,
): Promise<Turns> {
  for (const contender of contenders)
    if ((await contender.version()) === undefined) throw notInstalled(contender.name);
  const turns: Turns = {};
  for (const workload of chosen) {
    const samples = await run({
      contenders: shuffled(contenders),
      workloads: [workload],
      ...{ rounds, turnSeconds: turnMs / 1000, warmUpSeconds, coldSeconds: 1 },
      ...{ directory, signal, onWorkload() {} },
    });
    const row: Turns[string] = (turns[workload.name] = {});
    for (const sample of samples.filter(({ isCold }) => !isCold))
      (row[sample.contender] ??= []).push(figureOfTurn(workload, sample));
  }
  return turns;
}

async function measureJobs(context: RunContext): Promise<Turns> {
  const names = ['embedded', 'control', 'three-nodes', 'redis', 'postgres'] as const;
  const systems = await startAll(names, context, (name, directory) =>
    backends[name === 'control' ? 'embedded' : name].start(directory, context.defer),
  );
  const turns: Turns = {};
  // The highest first, because nodes at concurrency 1 would still be compiling after the warm-up.
  for (const concurrency of [256, 1]) {
    const rates = await turnsOf(context, systems, 4, (backend) =>
      takeTurn(backend, concurrency, turnMs),
    );
    for (const [kind, title] of [
      ['adds', 'Add'],
      ['completions', 'Complete'],
    ] as const) {
      turns[`${title}, concurrency ${concurrency}`] = Object.fromEntries(
        Object.entries(rates).map(([name, own]) => [name, own.map((each) => each[kind])]),
      );
    }
  }
  return turns;
}

async function measureKeys(context: RunContext): Promise<Turns> {
  const names = ['embedded', 'control', 'three-nodes', 'redis'] as const;
  const systems = await startAll(names, context, async (name, directory) => {
    const store = await stores[name === 'control' ? 'embedded' : name](directory, context.defer);
    if (store !== undefined) await forEachKey(store.set, keyCount);
    return store;
  });
  const turns: Turns = {};
  for (const concurrency of [256, 16, 1]) {
    turns[`\`set\`, concurrency ${concurrency}`] = await turnsOf(context, systems, 4, (store) =>
      rateOf(store.set, keyCount, concurrency, turnMs),
    );
    turns[`first \`get\`, concurrency ${concurrency}`] = await turnsOf(
      context,
      systems,
      4,
      (store) => firstGetRate(store, keyCount, concurrency, turnMs),
    );
    for (const [, store] of [...systems, ...systems]) await forEachKey(store.get, keyCount);
    turns[`repeated \`get\`, concurrency ${concurrency}`] = await turnsOf(
      context,
      systems,
      4,
      (store) => rateOf(store.get, keyCount, concurrency, turnMs),
    );
  }
  return turns;
}

const clusterKeyCount = 1000;
const clusterValue = 'v'.repeat(100);

/** Every system makes the same number of calls before each row. Slices keep the first from cooling down meanwhile. */
const warmUpSlices = 4;
const callsPerSlice = 256;

const clusterCalls = {
  set: (store: KeyValueStore, key: number) => store.set(`key-${key}`, clusterValue),
  async get(store: KeyValueStore, key: number) {
    if ((await store.get(`key-${key}`)) !== clusterValue) throw new Error(`key-${key} is wrong`);
  },
};

async function measureClusterKeys(context: RunContext, isRemote: boolean): Promise<Turns> {
  const stops: Parameters<Defer>[0][] = [];
  const options = { ...context, isRemote, defer: stops.unshift.bind(stops) };
  try {
    const names = ['loglog', 'control', 'etcd', 'nats'] as const;
    const systems = await startAll(names, context, (name, directory) =>
      startCluster(name === 'control' ? 'loglog' : name, { ...options, directory }),
    );
    const turns: Turns = {};
    for (const concurrency of isRemote ? [16, 1] : [256, 16, 1]) {
      for (const [name, call] of Object.entries(clusterCalls)) {
        // The first warm-up also creates the keys.
        for (let slice = 0; slice < warmUpSlices; slice += 1) {
          for (const [, store] of systems) {
            context.signal.throwIfAborted();
            let next = slice * callsPerSlice;
            await repeat(
              callsPerSlice,
              concurrency,
              async () => void (await call(store, next++ % clusterKeyCount)),
            );
          }
        }
        const row = `\`${name}\`, concurrency ${concurrency}${isRemote ? ', TLS and 1 ms' : ''}`;
        turns[row] = await turnsOf(context, systems, 2, (store) =>
          rateOf((key) => call(store, key), clusterKeyCount, concurrency, turnMs),
        );
      }
    }
    return turns;
  } finally {
    for (const stop of stops) await stop();
  }
}
