/** Socket.IO on LogLog against Socket.IO on a real Redis, with both Redis adapters and both parsers. */
import { isDeepStrictEqual } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import { createAdapter } from '../../../streams/socket-io/index.js';
import { seeds } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';
import { withoutRedis } from '../../records/redis-server.js';
import { Deployment, describe } from './deployment.js';
import type { RedisAdapters } from './redis-adapters.js';
import { installRedisAdapters } from './redis-adapters.js';
import type { Setup } from './scenario.js';
import { scenarioOf } from './scenario.js';
import { Servers } from './servers.js';

const setups: Setup[] = (['default', 'msgpack'] as const).flatMap((parser) => [
  { reference: 'pubsub', parser, hasRecovery: false },
  { reference: 'streams', parser, hasRecovery: true },
]);

async function compare(t: Test, redis: RedisAdapters, setup: Setup, seed: number): Promise<void> {
  const { loglog, warnings } = await Servers.open(t);
  const parser = setup.parser === 'msgpack' ? redis.msgpackParser : undefined;
  const [theirs, ours] = [new Deployment(setup, parser), new Deployment(setup, parser)];
  const name = `${setup.reference}-${setup.parser}-${seed}`;
  try {
    await theirs.start(() => redis.create(setup.reference, name));
    await ours.start(() => createAdapter(loglog));
    let events = 0;
    for (const [index, step] of scenarioOf(seed, setup, sized(50, 250)).entries()) {
      const what = (): string => `step ${index}: ${describe(step).slice(0, 4000)}`;
      const runOn = (side: string, deployment: Deployment): Promise<object> =>
        deployment.run(step).catch((cause: unknown) => {
          throw new Error(`${side} failed in ${what()}`, { cause });
        });
      const [expected, found] = await Promise.all([runOn('Redis', theirs), runOn('LogLog', ours)]);
      if (!isDeepStrictEqual(found, expected)) return void t.strictSame(found, expected, what());
      events += Object.keys(found).filter((key) => key.startsWith('client')).length;
    }
    t.ok(events > 0, `all steps agree, with ${events} sequences of events`);
    t.same(warnings, []);
  } finally {
    await Promise.all([theirs.close(), ours.close()]);
    await redis.disconnect();
  }
}

t.test('events, results and sockets are the same', { skip: withoutRedis }, async (t) => {
  const redis = await installRedisAdapters(t);
  for (const [index, setup] of setups.entries()) {
    const { reference, parser } = setup;
    for (const seed of seeds(1, 3))
      await t.test(`${reference} adapter, ${parser} parser, seed ${seed}`, (t) =>
        compare(t, redis, setup, seed * setups.length + index),
      );
  }
});

// The Redis adapters keep a timer for the whole timeout of each acknowledged broadcast.
t.teardown(() => void setTimeout(() => process.exit(), 1000).unref());
