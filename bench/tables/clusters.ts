/** The tables that compare keys and streams on three nodes with etcd and NATS. */
import { repeat } from '../driving.js';
import { jetStreamStore, loglogStore } from '../event-store/stores.js';
import {
  conditionalTurn,
  eventsPerOrder,
  fill,
  replayTurn,
  writers,
} from '../event-store/turns.js';
import type { KeyValueStore } from '../keys/cluster-clients.js';
import { startCluster, startClusterFor } from '../keys/clusters.js';
import { rateOf } from '../keys/stores.js';
import type { Turns } from './layout.js';
import type { RunContext } from './systems.js';
import { startAll, turnMs, turnsOf, withOwnSystems } from './systems.js';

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

const replayedOrders = 10_000;
const openOrders = 1000;

/** A conditional append runs through more code than a `set`, which takes longer to compile. */
const conditionalWarmUpRounds = 16;

export const conditionalRow: string = `Conditional appends, ${writers} writers`;

interface KeyRows {
  readonly names: readonly ('loglog' | 'control' | 'etcd' | 'nats')[];
  readonly calls: readonly (keyof typeof clusterCalls)[];
  readonly concurrencies: readonly number[];
  readonly isRemote: boolean;
}

export async function measureClusterKeys(context: RunContext): Promise<Turns> {
  const rows = { names: ['loglog', 'control', 'etcd', 'nats'], calls: ['set', 'get'] } as const;
  return {
    ...(await keyTurns(context, { ...rows, concurrencies: [256, 16, 1], isRemote: false })),
    ...(await keyTurns(context, { ...rows, concurrencies: [16, 1], isRemote: true })),
  };
}

export function measureEvents(context: RunContext): Promise<Turns> {
  return eventTurns(context, true);
}

/** The process runs with an emulated network and disk; see main.ts. */
export async function measureEmulated(context: RunContext): Promise<Turns> {
  const rows = { names: ['loglog', 'control', 'nats'], calls: ['set'] } as const;
  return {
    ...(await keyTurns(context, { ...rows, concurrencies: [16, 1], isRemote: false })),
    ...(await eventTurns(context, false)),
  };
}

function keyTurns(outer: RunContext, rows: KeyRows): Promise<Turns> {
  const { names, calls, concurrencies, isRemote } = rows;
  return withOwnSystems(outer, async (context) => {
    const systems = await startAll(names, context, (name, directory) =>
      startCluster(name === 'control' ? 'loglog' : name, { ...context, isRemote, directory }),
    );
    const turns: Turns = {};
    for (const concurrency of concurrencies) {
      for (const name of calls) {
        const call = clusterCalls[name];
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
  });
}

function eventTurns(outer: RunContext, replays: boolean): Promise<Turns> {
  return withOwnSystems(outer, async (context) => {
    const systems = await startAll(['loglog', 'control', 'nats'], context, (name, directory) => {
      const options = { ...context, isRemote: false, directory };
      return name === 'nats'
        ? startClusterFor('nats', options, jetStreamStore)
        : startClusterFor('loglog', options, loglogStore);
    });
    const appends = await turnsOf(context, systems, conditionalWarmUpRounds, (store) =>
      conditionalTurn(store, turnMs / 1000),
    );
    if (!replays) return { [conditionalRow]: appends };
    for (const [, store] of systems)
      await fill(store, 'replayed', replayedOrders, openOrders, eventsPerOrder);
    const replay = await turnsOf(context, systems, 1, (store) =>
      replayTurn(store, replayedOrders * eventsPerOrder),
    );
    return { [conditionalRow]: appends, 'Replay of all events': replay };
  });
}
