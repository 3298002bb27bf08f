/** An event store on LogLog's streams, and on a JetStream stream with one subject per order. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { open } from '../../index.js';
import type { Target } from '../keys/cluster-clients.js';

/** A stream offset, or the sequence of a subject's last message. */
export type Version = string | number;

export interface EventStore {
  /** Fails unless the order has this version. Null stands for a new order, and undefined for any existing one. */
  append(group: Group, order: string, event: object, expect?: Version | null): Promise<Version>;
  /** Reads and parses the events of all orders in `replayed`, and returns their number. */
  replay(): Promise<number>;
}

/** In LogLog, all but `plain` have a feed. JetStream has a stream for each. */
const groups = ['written', 'replayed', 'plain'] as const;
export type Group = (typeof groups)[number];

export async function loglogStore({ members, defer }: Target): Promise<EventStore> {
  const cluster = members.map(({ address }) => address);
  const { streams, close } = await open({ cluster, handleSignals: false });
  defer(close);
  await streams.feed('written/');
  const feed = await streams.feed('replayed/');
  return {
    async append(group, order, event, expect) {
      const options = expect === undefined ? {} : { expect: expect as string | null };
      return (await streams.append(`${group}/${order}`, event, options)).nextOffset;
    },
    async replay() {
      let count = 0;
      for await (const { messages } of feed.read()) count += messages.length;
      return count;
    },
  };
}

/** The parts of nats.js that are used. It is not a dependency. */
interface Nats {
  connect(options: object): Promise<{ close(): Promise<void> }>;
  jetstreamManager(connection: object): Promise<{
    streams: { add(config: object): Promise<{ cluster: { leader: string } }> };
  }>;
  jetstream(connection: object): {
    publish(subject: string, data: string, options: object): Promise<{ seq: number }>;
    consumers: { get(stream: string): Promise<OrderedConsumer> };
  };
}

interface OrderedConsumer {
  consume(options: object): Promise<AsyncIterable<{ json(): unknown; info: { pending: number } }>>;
}

/** The server can acknowledge a message before it accepts a condition on it. */
const subjectIsBusy = 10_164;

/** Each stream is used through a connection to its leader, which is its best case. */
export async function jetStreamStore({ members, clients, defer }: Target): Promise<EventStore> {
  const load = createRequire(join(clients, 'package.json'));
  const nats = { ...load('@nats-io/transport-node'), ...load('@nats-io/jetstream') } as Nats;
  const byGroup = new Map<Group, ReturnType<Nats['jetstream']>>();
  for (const { id, address } of members) {
    const connection = await nats.connect({ servers: address });
    defer(() => connection.close());
    const { streams } = await nats.jetstreamManager(connection);
    for (const name of groups) {
      const config = { name, subjects: [`${name}.*`], num_replicas: 3, storage: 'file' };
      if ((await streams.add(config)).cluster.leader === id)
        byGroup.set(name, nats.jetstream(connection));
    }
  }
  const clientOf = (group: Group): ReturnType<Nats['jetstream']> => {
    const client = byGroup.get(group);
    if (client === undefined) throw new Error(`the stream ${group} has no leader`);
    return client;
  };
  groups.forEach(clientOf);
  return {
    async append(group, order, event, expect) {
      const condition =
        expect === undefined ? {} : { expect: { lastSubjectSequence: expect ?? 0 } };
      const options = { ...condition, timeout: 60_000 };
      const [subject, data] = [`${group}.${order}`, JSON.stringify(event)];
      for (;;) {
        try {
          return (await clientOf(group).publish(subject, data, options)).seq;
        } catch (error) {
          if ((error as { code?: number }).code !== subjectIsBusy) throw error;
        }
      }
    },
    async replay() {
      const consumer = await clientOf('replayed').consumers.get('replayed');
      let count = 0;
      for await (const message of await consumer.consume({ max_messages: 10_000 })) {
        count += Number(message.json() !== undefined);
        if (message.info.pending === 0) break;
      }
      return count;
    },
  };
}
