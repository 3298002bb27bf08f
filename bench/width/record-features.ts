/** Keys, locks, sessions and jobs. */
import type * as BullMq from 'bullmq';
import { randomBytes } from 'node:crypto';
import { systemClock } from '../../common/system.js';
import type { LogLog } from '../../index.js';
import type * as Jobs from '../../records/jobs/bullmq/index.js';
import type * as KeySpaces from '../../records/keys/stores/key-space.js';
import type * as SessionStore from '../../records/keys/stores/sessions.js';
import type { Context, Feature } from './feature.js';
import { checkCount, drain, order, orders, repeat } from './inputs.js';

const connection = {};
const dayMs = 86_400_000;

function setKeys({ keys }: LogLog, { size }: Context): Promise<void> {
  return repeat(size, 100, (index) => keys.set(`orders/${order(index).id}`, order(index)));
}

async function withQueue(
  loglog: LogLog,
  { load }: Context,
  use: (queue: BullMq.Queue, bullmq: typeof BullMq) => Promise<unknown>,
): Promise<void> {
  const bullmq = await load<typeof BullMq>('bullmq');
  const { createBackend } = await load<typeof Jobs>('@loglog/loglog/bullmq');
  bullmq.setDefaultBackendFactory(await createBackend(loglog));
  const queue = new bullmq.Queue('mail', { connection });
  await use(queue, bullmq);
  await queue.close();
}

function addJobs(queue: BullMq.Queue, count: number): Promise<void> {
  return repeat(count, 50, (index) => queue.add('send', order(index)));
}

/** Each request only reads the session, and express-session then renews its expiry. */
async function visitSession(loglog: LogLog, { size, load }: Context): Promise<void> {
  // The public store only adds the base class of express-session, which the repository does not install.
  const { KeySpace } = await load<typeof KeySpaces>('./dist/records/keys/stores/key-space.js');
  const { Sessions } = await load<typeof SessionStore>('./dist/records/keys/stores/sessions.js');
  const store = new Sessions(new KeySpace(loglog.keys, 'session/'), systemClock, dayMs);
  const session = (remainingMs: number): SessionStore.SessionData => ({
    cookie: { originalMaxAge: dayMs, expires: new Date(Date.now() + remainingMs) },
    ...{ cart: orders(size) },
  });
  await store.set('ada', session(dayMs / 2));
  await repeat(200, 1, async (index) => {
    await store.get('ada');
    await store.touch('ada', session(dayMs / 2 + 10_000 * (index + 1)));
  });
}

export const recordFeatures: Readonly<Record<string, Feature>> = {
  'keys-set': { size: 5000, unit: 'keys', library: setKeys },
  'keys-get': {
    size: 5000,
    unit: 'stored keys',
    isFixedWork: true,
    prepare: setKeys,
    library: ({ keys }) => repeat(2000, 10, (index) => keys.get(`orders/${order(index).id}`)),
    cli: (run) => run(['keys', 'get', `orders/${order(0).id}`]),
  },
  'keys-get-repeated': {
    size: 20_000,
    unit: 'reads of 100 keys',
    prepare: (loglog, context) => setKeys(loglog, { ...context, size: 100 }),
    library({ keys }, { size }) {
      const names = orders(100).map(({ id }) => `orders/${id}`);
      return repeat(size, 10, (index) => keys.get(names[index % names.length] ?? ''));
    },
  },
  'keys-bytes': {
    size: 90,
    unit: 'kB per value',
    library({ keys }, { size }) {
      const value = randomBytes(1000 * size);
      return repeat(30, 1, async (index) => {
        await keys.set(`avatar/${index}`, value);
        await keys.get(`avatar/${index}`);
      });
    },
    cli: (run, { size }) => run(['keys', 'set', 'avatar', '--bytes'], randomBytes(1000 * size)),
  },
  'keys-update': {
    size: 150,
    unit: 'concurrent updates',
    library: ({ keys }, { size }) =>
      repeat(size, size, (index) =>
        keys.update<string[]>('visitors', (ids = []) => [...ids, order(index).id]),
      ),
  },
  'keys-list': {
    size: 5000,
    unit: 'keys',
    prepare: setKeys,
    library: ({ keys }, { size }) => drain(keys.list('orders/'), size),
    cli: (run) => run(['keys', 'list', 'orders/']),
  },
  locks: {
    size: 100,
    unit: 'requests',
    library: ({ locks }, { size }) =>
      repeat(size, size, (index) => locks.request(`report/${index % 7}`, () => undefined)),
  },
  sessions: { size: 7, unit: 'orders per session', isFixedWork: true, library: visitSession },
  jobs: {
    size: 1000,
    unit: 'jobs',
    library: (loglog, context) =>
      withQueue(loglog, context, async (queue, { Worker }) => {
        await addJobs(queue, context.size);
        const worker = new Worker('mail', () => Promise.resolve(), { connection, concurrency: 30 });
        let count = 0;
        await new Promise((resolve) =>
          worker.on('completed', () => (count += 1) === context.size && resolve(count)),
        );
        await worker.close();
      }),
  },
  'jobs-admin': {
    size: 3000,
    unit: 'stored jobs',
    isFixedWork: true,
    prepare: (loglog, context) =>
      withQueue(loglog, context, (queue) => addJobs(queue, context.size)),
    library: (loglog, context) =>
      withQueue(loglog, context, (queue) =>
        repeat(10, 1, async () => {
          checkCount(await queue.getWaitingCount(), context.size);
          checkCount((await queue.getWaiting(0, 19)).length, 20);
          checkCount((await queue.clean(dayMs, 1000, 'wait')).length, 0);
        }),
      ),
    cli: (run) => run(['jobs', 'list', 'mail', '--limit', '20']),
  },
};
