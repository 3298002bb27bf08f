/** The stores that the table `keys` compares. Each stays up for the whole run. */
import { Redis } from 'ioredis';
import type { Keys } from '../../index.js';
import { open } from '../../index.js';
import type { Defer } from '../jobs/backends.js';
import { startThreeNodes, syncedRedis } from '../jobs/backends.js';
import type { Store } from './first-gets.js';

/** 100 bytes as JSON. */
const value = { text: 'x'.repeat(89) };

const ttlMs = 3_600_000;

/** As long as the key of a session. */
const keyOf = (number: number): string => `session/${String(number).padStart(32, '0')}`;

function storeOn(keys: Keys): Store {
  return {
    get: (key) => keys.get(keyOf(key)),
    set: (key) => keys.set(keyOf(key), value, { ttlMs }),
  };
}

/** Each resolves with undefined if the server is not installed. */
export const systems = {
  async embedded(directory, defer) {
    const { keys, close } = await open({ directory, handleSignals: false });
    defer(close);
    return storeOn(keys);
  },
  'three-nodes': async (directory, defer) =>
    storeOn((await startThreeNodes(directory, defer)).keys),
  async redis(directory, defer) {
    const server = await syncedRedis.start(directory, defer);
    if (server === undefined) return undefined;
    const redis = new Redis(server.connection);
    defer(() => redis.disconnect());
    return {
      get: async (key) => JSON.parse((await redis.get(keyOf(key))) ?? 'null') as unknown,
      set: (key) => redis.set(keyOf(key), JSON.stringify(value), 'PX', ttlMs),
    };
  },
} satisfies Record<string, (directory: string, defer: Defer) => Promise<Store | undefined>>;

/** Returns calls per second, on keys that are spread over the first `keyCount`. */
export async function rateOf(
  call: (key: number) => Promise<unknown>,
  keyCount: number,
  concurrency: number,
  turnMs: number,
): Promise<number> {
  const startMs = performance.now();
  let count = 0;
  const loop = async (): Promise<void> => {
    for (; performance.now() < startMs + turnMs; count += 1)
      await call(Math.floor(Math.random() * keyCount));
  };
  await Promise.all(Array.from({ length: concurrency }, loop));
  return (1000 * count) / (performance.now() - startMs);
}
