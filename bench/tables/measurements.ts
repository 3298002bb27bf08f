/** One run of each published table. Every system is started anew, and `control` is a second instance of LogLog. */
import type { Contender } from '../contender.js';
import { systems as backends } from '../jobs/backends.js';
import { takeTurn } from '../jobs/turn.js';
import { firstGetRate, forEachKey } from '../keys/first-gets.js';
import { rateOf, systems as stores } from '../keys/stores.js';
import { loglog } from '../loglog.js';
import { etcd } from '../peers/etcd.js';
import { jetstream, jetstreamSynced } from '../peers/jetstream.js';
import { redis } from '../peers/redis.js';
import { ursula } from '../peers/ursula.js';
import { figureOfTurn } from '../results.js';
import { run } from '../run.js';
import { loglogStreams } from '../streams/loglog-streams.js';
import type { Workload } from '../workloads.js';
import { streamWorkloads, workloads } from '../workloads.js';
import { measureClusterKeys, measureEmulated, measureEvents } from './clusters.js';
import type { TableName, Turns } from './layout.js';
import type { RunContext } from './systems.js';
import { notInstalled, rounds, shuffled, startAll, turnMs, turnsOf } from './systems.js';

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
  'cluster-keys': measureClusterKeys,
  events: measureEvents,
  emulated: measureEmulated,
};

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
