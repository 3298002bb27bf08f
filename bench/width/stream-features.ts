/** Streams, with their feeds, consumer groups and reducers. */
import type { LogLog, OpenOptions } from '../../index.js';
import type { Context, Feature } from './feature.js';
import type { Order } from './inputs.js';
import { drain, order, orderLines, orders, repeat } from './inputs.js';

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
    async prepare(loglog, context) {
      await loglog.streams.feed('orders/');
      await createOrders(loglog, context);
    },
    library: async ({ streams }, { size }) => drain((await streams.feed('orders/')).read(), size),
    cli: (run) => run(['streams', 'tail', '--feed', 'orders/', '--no-follow']),
  },
};
