/** The Redis adapters and the MessagePack parser of Socket.IO, in pinned versions. */
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import type { ServerOptions } from 'socket.io';
import type { Test } from 'tap';
import { installInto } from '../../support/installed-package.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { startRedis } from '../../records/redis-server.js';
import type { Reference } from './scenario.js';

const packages = [
  '@socket.io/redis-adapter@8.3.0',
  '@socket.io/redis-streams-adapter@0.3.1',
  'socket.io-adapter@2.5.9',
  'socket.io-msgpack-parser@3.0.2',
];

export type AdapterFactory = ServerOptions['adapter'];

interface AdapterPackage {
  createAdapter(...args: unknown[]): AdapterFactory;
}

export interface RedisAdapters {
  readonly msgpackParser: unknown;
  /** The adapter of one server. Those with the same `name` form a cluster. */
  create(reference: Reference, name: string): AdapterFactory;
  /** Closes the connections of all adapters so far. Close their servers first. */
  disconnect(): Promise<void>;
}

export async function installRedisAdapters(t: Test): Promise<RedisAdapters> {
  const directory = await temporaryDirectory(t);
  const [address] = await Promise.all([startRedis(t), installInto(directory, ...packages)]);
  const load = createRequire(join(directory, 'package.json'));
  const pubsub = load('@socket.io/redis-adapter') as AdapterPackage;
  const streams = load('@socket.io/redis-streams-adapter') as AdapterPackage;
  const connections: Redis[] = [];
  /** The streams adapter reads on duplicates, where a command can wait for seconds. */
  const blocking = new WeakSet<Redis>();
  const duplicate = (): Redis => {
    const connection = connect();
    blocking.add(connection);
    return connection;
  };
  const connect = (): Redis => {
    // The streams adapter expects the replies of RESP2.
    const connection = new Redis({ ...address, protocol: 2 });
    connections.push(connection);
    return Object.assign(connection, { duplicate });
  };
  return {
    msgpackParser: load('socket.io-msgpack-parser'),
    create: (reference, name) =>
      reference === 'pubsub'
        ? pubsub.createAdapter(connect(), connect(), { key: name, requestsTimeout: 60_000 })
        : streams.createAdapter(connect(), { streamName: name, channelPrefix: name }),
    async disconnect() {
      // A command that is still in flight would be rejected, and the adapters do not handle that.
      await Promise.allSettled(
        connections.filter((each) => !blocking.has(each)).map((each) => each.ping()),
      );
      for (const connection of connections.splice(0)) connection.disconnect();
    },
  };
}
