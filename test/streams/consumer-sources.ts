/** A log and a feed behind one interface, for the tests of their consumers. Entries are numbers, and the consumer is `c`. */
import type { Test } from 'tap';
import type { ConsumerOptions } from '../../client/consume/consume-options.js';
import { internal } from '../../client/internal.js';
import type { Client, LogWorker } from '../../index.js';
import { Streams } from '../../index.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import type { Transaction } from '../client/memory-checkpoint.js';
import { all, json } from './simulated-streams.js';

export interface Numbered {
  readonly n: number;
  readonly attempt: number;
  readonly signal: AbortSignal;
  readonly transaction: Transaction;
}

type Options = ConsumerOptions<Numbered, Transaction> & { from?: string | undefined };
type Consume = (options: Options, handler: (delivery: Numbered) => unknown) => Promise<LogWorker>;

interface Kind {
  readonly key: string;
  /** Returns the position after each. */
  write(numbers: readonly number[]): Promise<string[]>;
  consumeOn(client: Client): Promise<Consume>;
  state(): Promise<{ lagBytes: number; failure?: unknown }>;
  set(from: string): Promise<unknown>;
  /** The same position, as if another cluster had issued it. */
  foreign(position: string): string;
}

export interface Sources extends Kind {
  replica(): Promise<{ consume: Consume; kill(): void }>;
  pause(delayMs: number): Promise<void>;
  logEnds(): Promise<number[]>;
}

const { signal } = new AbortController();

/** Gives the handler and `onError` the number of the entry. */
function numbered<Delivery extends object>(
  consume: (options: object, handler: (delivery: Delivery) => unknown) => Promise<LogWorker>,
  numberOf: (delivery: Delivery) => number,
): Consume {
  const of = (delivery: Delivery) =>
    ({ ...delivery, n: numberOf(delivery) }) as unknown as Numbered;
  return ({ onError, ...options }, handler) => {
    const report = (error: unknown, delivery?: Delivery) => {
      if (onError === undefined) throw error;
      onError(error, delivery && of(delivery));
    };
    return consume({ ...options, onError: report }, (delivery) => handler(of(delivery)));
  };
}

function logKind(admin: Client): Kind {
  return {
    key: 'log:_default',
    async write(numbers) {
      const { offset: from } = await admin.append(numbers.map(String));
      return (await all(admin.read({ from }))).map(({ position }) => position);
    },
    consumeOn: async (client) =>
      numbered<{ data: Buffer }>(
        (...call) => client.consume('c', ...call),
        ({ data }) => Number(data),
      ),
    state: async () => ({
      failure: undefined,
      lagBytes: -1,
      ...(await admin[internal].consumers())[0],
    }),
    set: (from) => admin[internal].setCursor('c', { from }, undefined, { timeoutMs: 60_000 }),
    foreign: (position) => `${position.slice(0, 17)}00000000${position.slice(25)}`,
  };
}

async function feedKind(admin: Client): Promise<Kind> {
  const streams = await Streams.open(admin);
  const feed = await streams.feed('o/');
  await streams.create('o/1', json);
  const [repair, cursor] = [streams[internal].feeds(), { feed: 'o/', name: 'c' }];
  return {
    key: 'feed:o/',
    async write(numbers) {
      await Promise.all(numbers.map((n) => streams.append('o/1', [n])));
      return (await all(feed.read({ last: numbers.length }))).map(({ position }) => position);
    },
    async consumeOn(client) {
      const own = await (await Streams.open(client)).feed('o/');
      return numbered<{ messages: unknown[] }>(
        (...call) => own.consume('c', ...call),
        ({ messages }) => Number(messages[0]),
      );
    },
    state: async () => ({
      failure: undefined,
      lagBytes: -1,
      ...(await repair.find(cursor, signal)),
    }),
    set: (from) => repair.set(cursor, { from }, undefined, signal),
    foreign: (position) => position.replace(/.{8}s.{5}/, '00000000s00000'),
  };
}

export function onEachSource(
  t: Test,
  name: string,
  body: (t: Test, world: Sources) => Promise<void>,
): void {
  for (const [title, kindOn] of Object.entries({ log: logKind, feed: feedKind })) {
    void t.test(`${title}: ${name}`, async (t) => {
      const cluster = await SimulatedCluster.start({ seed: 1, size: 1 });
      const admin = cluster.client('admin');
      let count = 0;
      const run = async (): Promise<void> => {
        const kind = await kindOn(admin);
        await body(t, {
          ...kind,
          async replica() {
            const [process, clock] = [`replica ${count++}`, new ProcessClock(cluster.clock, 0)];
            const consume = await kind.consumeOn(cluster.client(process, clock));
            const kill = (): void => {
              clock.end();
              cluster.clients.leaveClient(process);
            };
            return { consume, kill };
          },
          pause: (delayMs) => new Promise((resolve) => cluster.clock.after(delayMs, resolve)),
          async logEnds() {
            const logs = title === 'log' ? [admin] : [admin, admin.log('_machines')];
            const ends = await Promise.all(logs.map((log) => log.end()));
            return ends.map(({ end }) => end);
          },
        });
      };
      await cluster.clock.run(run());
    });
  }
}
