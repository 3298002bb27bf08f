/** Real Socket.IO servers in this process, which share one embedded node. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ServerOptions, Socket } from 'socket.io';
import { Server } from 'socket.io';
import type { Test } from 'tap';
import { internal } from '../../../client/internal.js';
import type { LogLog, Streams } from '../../../index.js';
import { LogLogError, open } from '../../../index.js';
import { createAdapter } from '../../../streams/socket-io/index.js';
import { until } from '../../support/embedded-cluster.js';
import { TestClient } from './clients.js';

export const path = '__schedules/_socket.io/default';

export const recovering = { connectionStateRecovery: {} };

export interface TestServer {
  readonly io: Server;
  readonly port: number;
  readonly link: Link;
}

/** The connection of one server to the streams, with faults. */
export class Link {
  isReading = true;
  isWriting = true;
  /** The number of appends that are stored, but reported as failed. */
  lostReplies = 0;
  appendDelayMs = 0;
  readDelayMs = 0;
  readonly streams: Streams;

  constructor(real: Streams) {
    const isReading = (): boolean => this.isReading;
    const delayMs = (): number => this.readDelayMs;
    async function* gated<Chunk>(chunks: AsyncIterable<Chunk>, signal: AbortSignal | undefined) {
      for await (const chunk of chunks) {
        await until('the link', () => isReading() || signal?.aborted === true);
        if (delayMs() > 0) await sleep(delayMs());
        yield chunk;
      }
    }
    const streams: Partial<Streams> = {
      [internal]: {
        ...real[internal],
        readUntilClosed: (name, options) =>
          gated(real[internal].readUntilClosed(name, options), options.signal),
      },
      create: (...args) => real.create(...args),
      inspect: (...args) => real.inspect(...args),
      consumer: (...args) => real.consumer(...args),
      append: async (...args) => {
        const unavailable = new LogLogError('UNAVAILABLE', 'the link is down');
        if (this.appendDelayMs > 0) await sleep(this.appendDelayMs);
        if (!this.isWriting) throw unavailable;
        const appended = await real.append(...args);
        if (this.lostReplies === 0) return appended;
        this.lostReplies -= 1;
        throw unavailable;
      },
      read: (name, options) => gated(real.read(name, options), options?.signal),
    };
    this.streams = streams as Streams;
  }
}

export class Servers {
  readonly loglog: LogLog;
  /** The message and the reason of each warning and error. */
  readonly warnings: string[];
  readonly #started: Server[] = [];

  static async open(t: Pick<Test, 'teardown'>): Promise<Servers> {
    const warnings: string[] = [];
    const warn = (fields: object, message: string): void => {
      const { reason, err } = fields as { reason?: string; err?: Error };
      if (message.startsWith('Socket.IO')) warnings.push(`${message}: ${reason ?? err?.message}`);
    };
    const logger = { debug() {}, info() {}, warn, error: warn };
    // A thread takes longer to start than most tests do. processes.slow.ts uses the default.
    const servers = new Servers(await open({ temporary: true, thread: false, logger }), warnings);
    t.teardown(async () => {
      await Promise.all(servers.#started.map((io) => io.close()));
      await servers.loglog.close();
    });
    return servers;
  }

  private constructor(loglog: LogLog, warnings: string[]) {
    this.loglog = loglog;
    this.warnings = warnings;
  }

  async start(options: Partial<ServerOptions> = {}, name?: string): Promise<TestServer> {
    const link = new Link(this.loglog.streams);
    const adapter = options.adapter ?? (await createAdapter(link, { name }));
    const http = createServer().listen(0, '127.0.0.1');
    await once(http, 'listening');
    const io = new Server(http, options);
    io.adapter(adapter);
    this.#started.push(io);
    return { io, port: (http.address() as AddressInfo).port, link };
  }

  async pair(options: Partial<ServerOptions> = {}): Promise<[TestServer, TestServer]> {
    return [await this.start(options), await this.start(options)];
  }
}

export function socketOf({ io }: TestServer, { id }: TestClient): Socket {
  const socket = io.sockets.sockets.get(id);
  if (socket === undefined) throw new Error(`${id} is not connected to this server`);
  return socket;
}

/** Resolves when the other servers have carried out what this one has sent. */
export async function settled({ io }: TestServer): Promise<void> {
  await io.in('nobody').fetchSockets();
}

/** A client attempts recovery only once it has an offset. */
export async function greeted(t: Pick<Test, 'teardown'>, server: TestServer): Promise<TestClient> {
  const client = await TestClient.connect(t, server);
  socketOf(server, client).emit('hello');
  await client.received('hello');
  return client;
}

export async function dropFrom(server: TestServer, client: TestClient): Promise<void> {
  const socket = socketOf(server, client);
  await client.drop();
  await until('the server to notice', () => socket.disconnected);
  await settled(server);
}
