/** A stream, its consumers and a key-value bucket on JetStream, through nats.js with its default timeouts. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Caller, CallerPlan, Leader } from './caller.js';
import { addressesOf } from './caller.js';
import { commonFeatures } from './meter.js';

type Messages = Promise<AsyncIterable<{ string(): string; ack(): void }>>;

interface Connection {
  request(subject: string, body: string): Promise<{ json(): ApiReply }>;
}

interface ApiReply {
  readonly error?: { description: string };
  readonly cluster?: { leader?: string };
}

/** The parts of nats.js that are used. Its packages are not dependencies. */
interface Nats {
  connect(options: object): Promise<Connection>;
  jetstream(connection: Connection): {
    publish(subject: string, data: string | Buffer): Promise<unknown>;
    consumers: { get(stream: string, consumer: string | object): Promise<{ consume(): Messages }> };
  };
  Kvm: new (connection: Connection) => {
    create(
      name: string,
      options: object,
    ): Promise<{
      put(key: string, value: string): Promise<unknown>;
      get(key: string): Promise<unknown>;
      watch(options: { key: string }): Messages;
    }>;
  };
}

export async function jetstreamCaller(plan: CallerPlan): Promise<Caller> {
  const { name, clients, servers } = plan;
  const load = createRequire(join(clients, 'package.json'));
  const modules = ['transport-node', 'jetstream', 'kv'].map(
    (each) => load(`@nats-io/${each}`) as object,
  );
  const nats = Object.assign({}, ...modules) as Nats;
  const connection = await nats.connect({ servers: addressesOf(plan), noRandomize: true });
  const client = nats.jetstream(connection);
  await api(connection, 'STREAM.CREATE.log', {
    name: 'log',
    subjects: ['log.*'],
    num_replicas: servers.length,
  });
  const subject = `log.${name}`;
  const config = { durable_name: name, filter_subject: subject, ack_policy: 'explicit' };
  await api(connection, `CONSUMER.DURABLE.CREATE.log.${name}`, { stream_name: 'log', config });
  const bucket = await new nats.Kvm(connection).create('keys', { replicas: servers.length });
  return {
    async start(meter, load) {
      meter.repeat(
        () => bucket.put(name, String(performance.now())).then(() => bucket.get(name)),
        'keys',
      );
      meter.repeat(async () => {
        for await (const entry of await bucket.watch({ key: name }))
          meter.mark('watch', Number(entry.string()));
      });
      if (load === 'common') return meter.untilRunning(commonFeatures);
      meter.repeat(() => client.publish(subject, String(performance.now())), 'append');
      meter.repeat(async () => {
        const ordered = await client.consumers.get('log', { filter_subjects: subject });
        for await (const message of await ordered.consume())
          meter.mark('follow', Number(message.string()));
      });
      meter.repeat(async () => {
        for await (const message of await (await client.consumers.get('log', name)).consume()) {
          meter.mark('group', Number(message.string()));
          message.ack();
        }
      });
      await meter.untilRunning(['append', 'follow', 'group', 'keys', 'watch']);
    },
    fill: (data) => client.publish('log.filler', data),
    leader: () => commonLeader(connection, name),
  };
}

/** Each stream and consumer elects its own leader. Moves them to the leader of `log`, and throws until they are there. */
async function commonLeader(connection: Connection, consumer: string): Promise<Leader> {
  const id = (await api(connection, 'STREAM.INFO.log')).cluster?.leader;
  if (id === undefined) throw new Error('the stream has no leader');
  for (const [kind, name] of [
    ['STREAM', 'KV_keys'],
    ['CONSUMER', `log.${consumer}`],
  ]) {
    const leader = (await api(connection, `${kind}.INFO.${name}`)).cluster?.leader;
    if (leader === id) continue;
    await api(connection, `${kind}.LEADER.STEPDOWN.${name}`, { placement: { preferred: id } });
    throw new Error(`${name} is not led by ${id}`);
  }
  return { id };
}

async function api(connection: Connection, subject: string, body?: object): Promise<ApiReply> {
  const reply = (
    await connection.request(`$JS.API.${subject}`, body === undefined ? '' : JSON.stringify(body))
  ).json();
  if (reply.error !== undefined) throw new Error(reply.error.description);
  return reply;
}
