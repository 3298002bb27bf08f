/** BullMQ on LogLog against BullMQ on a real Redis. */
import t from 'tap';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
import { sized } from '../support/sizes.js';
import { compare } from './comparison.js';
import { themes } from './random-steps.js';
import { startRedis, withoutRedis } from './redis-server.js';

/** Fixed, because a new seed is more likely to find an accident of Redis's ordering than a defect. */
const seeds = Array.from({ length: sized(1, 4) }, (_, index) => index + 1);

t.test('results, jobs and events are the same', { skip: withoutRedis }, async (t) => {
  const redis = await startRedis(t);
  await using loglog = await open({ temporary: true });
  const factory = await createBackend(loglog);
  for (const theme of themes)
    for (const seed of seeds)
      t.equal(
        await compare(theme, seed, sized(50, 150), redis, factory),
        undefined,
        `${theme}, seed ${seed}`,
      );
});
