/** Streams, with their feeds, consumer groups and reducers. */
import type { LogLog, OpenOptions } from '../../index.js';
import type { Context, Feature } from './feature.js';
import type { Order } from './inputs.js';
import {
  checkCount,
  drain,
  memoryCheckpoint,
  order,
  orderLines,
  orders,
  repeat,
} from './inputs.js';

const contentType = 'application/json';
const json = { 'content-type': contentType };

export const reducers: NonNullable<OpenOptions['reducers']> = {
  'carts/': {
    version: 1,
    initial: {},
    reduce(cart: Record<string, Order>, added: Order) {
      cart[added.id] = added;
      return cart;
    },
  },
};

const createChat = ({ streams }: LogLog): Promise<unknown> =>
  streams.create('chat', { contentType });

const appendToChat = ({ streams }: LogLog, { size }: Context): Promise<void> =>
  repeat(size, 30, (index) => streams.append('chat', order(index)));

async function fillChat(loglog: LogLog, context: Context): Promise<void> {
  await createChat(loglog);
  await appendToChat(loglog, context);
}

const createOrders = ({ streams }: LogLog, { size }: Context): Promise<void> =>
  repeat(size, 30, (index) => streams.create(`orders/${index}`, { content: order(index) }));

async function fillFeed(loglog: LogLog, context: Context): Promise<void> {
  await loglog.streams.feed('orders/');
  await createOrders(loglog, context);
}

const readFeed = async ({ streams }: LogLog, { size }: Context): Promise<void> =>
  drain((await streams.feed('orders/')).read(), size);

const consumeFeed =
  (hasCheckpoint: boolean): NonNullable<Feature['library']> =>
  async ({ streams }, { size }) => {
    let count = 0;
    const options = { follow: false, checkpoint: hasCheckpoint ? memoryCheckpoint() : undefined };
    await (await streams.feed('orders/')).consume('view', options, () => void (count += 1));
    checkCount(count, size);
  };

export const streamFeatures: Readonly<Record<string, Feature>> = {
  'stream-append': {
    size: 2000,
    unit: 'messages',
    prepare: createChat,
    library: appendToChat,
    cli: (run, { size }) => run(['streams', 'append', 'chat'], orderLines(size).join('\n')),
    http: (send, { size }) =>
      repeat(size, 30, (index) =>
        send('chat', { method: 'POST', headers: json, body: JSON.stringify(order(index)) }),
      ),
  },
  'stream-create': {
    size: 1000,
    unit: 'streams',
    library: createOrders,
    http: (send, { size }) =>
      repeat(size, 30, (index) =>
        send(`orders/${index}`, {
          method: 'PUT',
          headers: json,
          body: JSON.stringify(order(index)),
        }),
      ),
  },
  'stream-read': {
    size: 10_000,
    unit: 'messages',
    prepare: fillChat,
    library: ({ streams }, { size }) =>
      drain(streams.read('chat'), size, ({ messages }) => messages?.length ?? 0),
    cli: (run) => run(['streams', 'tail', 'chat', '--no-follow']),
    http: (send) => send('chat?offset=-1'),
  },
  'stream-last': {
    size: 10_000,
    unit: 'stored messages',
    isFixedWork: true,
    prepare: fillChat,
    library: ({ streams }) =>
      repeat(100, 1, () =>
        drain(streams.read('chat', { last: 20 }), 20, ({ messages }) => messages?.length ?? 0),
      ),
    cli: (run) => run(['streams', 'tail', 'chat', '--last', '20']),
  },
  'stream-list': {
    size: 3000,
    unit: 'streams',
    prepare: createOrders,
    library: ({ streams }, { size }) => drain(streams.list({ prefix: 'orders/' }), size),
    cli: (run) => run(['streams', 'list', 'orders/']),
  },
  'stream-state': {
    size: 150,
    unit: 'orders per state',
    prepare: ({ streams }, { size }) => streams.create('carts/1', { content: orders(size) }),
    library: ({ streams }, { size }) =>
      repeat(30, 1, async (index) => {
        await streams.append('carts/1', order(size + index));
        await streams.state('carts/1');
      }),
  },
  'consumer-group': {
    size: 1000,
    unit: 'streams',
    prepare: createOrders,
    library: ({ streams }, { size }) =>
      new Promise((resolve, reject) => {
        let count = 0;
        const worker = streams.consume('mailer', { prefix: 'orders/' }, () => {
          if ((count += 1) === size) resolve(worker.then((started) => started.close()));
        });
        worker.catch(reject);
      }),
  },
  feed: {
    size: 3000,
    unit: 'streams',
    prepare: fillFeed,
    library: readFeed,
    cli: (run) => run(['streams', 'tail', '--feed', 'orders/', '--no-follow']),
  },
  'late-feed': { size: 3000, unit: 'streams', prepare: createOrders, library: readFeed },
  'feed-consume': { size: 3000, unit: 'streams', prepare: fillFeed, library: consumeFeed(false) },
  'feed-checkpoint': { size: 3000, unit: 'streams', prepare: fillFeed, library: consumeFeed(true) },
  'feed-caught-up': {
    size: 50,
    unit: 'appends',
    async library({ streams }, { size }) {
      let count = 0;
      const worker = await (await streams.feed('orders/')).consume('view', () => void (count += 1));
      await repeat(size, 1, async (index) => {
        await streams.append(`orders/${index}`, order(index), { expect: null });
        await worker.caughtUp();
        checkCount(count, index + 1);
      });
      await worker.close();
    },
  },
  'stream-create-burst': {
    size: 250,
    unit: 'concurrent creates',
    library: ({ streams }, { size }) =>
      repeat(size, size, (index) => streams.create(`orders/${index}`, { content: order(index) })),
  },
  'stream-load': {
    size: 1000,
    unit: 'streams',
    prepare: ({ streams }, { size }) =>
      repeat(size, 30, (index) =>
        streams.create(`orders/${index}`, { content: orders(10, index) }),
      ),
    library: ({ streams }, { size }) =>
      repeat(size, 30, async (index) =>
        checkCount((await streams.load(`orders/${index}`)).messages.length, 10),
      ),
  },
  'stream-update': {
    size: 1000,
    unit: 'updates, ten per stream',
    library: ({ streams }, { size }) =>
      repeat(size, 30, (index) =>
        streams.update(`orders/${index % (size / 10)}`, () => [order(index)]),
      ),
  },
  'stream-update-one': {
    size: 50,
    unit: 'concurrent updates',
    library: ({ streams }, { size }) =>
      repeat(size, size, async (index) => {
        const { messages } = await streams.update('cart', () => [order(index)]);
        checkCount(messages.length, index + 1);
      }),
  },
  'append-all': {
    size: 1000,
    unit: 'calls of three appends',
    library: ({ streams }, { size }) =>
      repeat(size, 30, (index) =>
        streams.appendAll(
          ['orders', 'invoices', 'payments'].map((kind) => ({
            path: `${kind}/${index}`,
            data: order(index),
            expect: null,
          })),
        ),
      ),
  },
};
