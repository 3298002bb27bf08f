/** Servers and clients with any adapter, which run the steps of a scenario and report all that they observe. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import type { Socket } from 'socket.io';
import { Server } from 'socket.io';
import { range, TestClient } from './clients.js';
import type { AdapterFactory } from './redis-adapters.js';
import type { Operation, Room, Setup, Step, Target } from './scenario.js';
import { clientNamespaces, serverCount } from './scenario.js';

const timeoutMs = 60_000;

/** A namespace with one client on each server, which no operation affects. */
const barrierNamespace = '/barrier';
const namespaces = [...new Set(clientNamespaces)];

/** By observer and source, the observations in order. Those of different sources may interleave in any way. */
export type Observations = Record<string, string[]>;

/** The first argument of each event. */
interface Label {
  readonly source: string;
  readonly operation: number;
  /** Set to the number of arguments that follow, if LogLog adds an offset where Redis adds none. */
  readonly argsMax?: number;
  readonly isVoid?: boolean;
}

type Ack = (value?: unknown) => void;

interface Member {
  readonly io: Server;
  readonly port: number;
}

interface User {
  readonly client: TestClient;
  /** Its latest socket, and the server of that. */
  socket: Socket;
  server: number;
}

export class Deployment {
  readonly #setup: Setup;
  readonly #parser: object;
  readonly #servers: Member[] = [];
  readonly #users: User[] = [];
  readonly #barrierClients: TestClient[] = [];
  /** Socket IDs are random, so they are numbered. */
  readonly #aliases = new Map<unknown, string>();
  readonly #cleanups: (() => unknown)[] = [];
  #observations: Observations = {};
  #barriers = 0;

  /** `parser` is undefined for the default one. */
  constructor(setup: Setup, parser: unknown) {
    this.#setup = setup;
    this.#parser = parser === undefined ? {} : { parser };
  }

  async start(createAdapter: () => AdapterFactory | Promise<AdapterFactory>): Promise<void> {
    for (const index of range(serverCount))
      this.#servers.push(await this.#serve(index, await createAdapter()));
    const owner = { teardown: (cleanup: () => unknown) => void this.#cleanups.push(cleanup) };
    for (const server of this.#servers)
      this.#barrierClients.push(
        await TestClient.connect(owner, server, barrierNamespace, this.#parser),
      );
    await this.#subscribed();
    for (const [index, nsp] of clientNamespaces.entries()) {
      const server = index % serverCount;
      const client = await TestClient.connect(owner, at(this.#servers, server), nsp, this.#parser);
      client.socket.on('e', (label: Label, ...args: unknown[]) =>
        this.#onEvent(`client ${index}`, label, args),
      );
      this.#users.push({ client, server, socket: this.#socketOf(index, client, server) });
    }
  }

  async close(): Promise<void> {
    for (const cleanup of this.#cleanups) cleanup();
    await Promise.all(this.#servers.map(({ io }) => io.close()));
  }

  async run(step: Step): Promise<Observations> {
    const results = await Promise.all(step.map(async (each, index) => this.#perform(each, index)));
    await this.#settle();
    for (const [index, result] of results.entries())
      if (result !== undefined) this.#observe(`result ${index}`, result);
    for (const [index, { socket }] of this.#users.entries())
      this.#observe(`socket ${index}`, socket.connected && this.#detailsOf(socket));
    const observations = this.#observations;
    this.#observations = {};
    return observations;
  }

  async #serve(index: number, adapter: AdapterFactory): Promise<Member> {
    const http = createServer().listen(0, '127.0.0.1');
    await once(http, 'listening');
    const recovery = this.#setup.hasRecovery && { connectionStateRecovery: {} };
    const io = new Server(http, { adapter, ...this.#parser, ...recovery });
    io.of(barrierNamespace).on('barrier', (ack: Ack) => ack(true));
    for (const name of namespaces) {
      io.of(name).on('e', (label: Label, ...args: unknown[]) =>
        this.#onEvent(`server ${index} ${name}`, label, args),
      );
      io.of(name).on('connection', (socket) => socket.on('flush', (ack: Ack) => ack()));
    }
    return { io, port: (http.address() as AddressInfo).port };
  }

  /** The Redis adapters subscribe in the background, and miss what is sent before. */
  async #subscribed(): Promise<void> {
    for (const { io } of this.#servers)
      for (const name of [...namespaces, barrierNamespace])
        await soon(
          'the subscriptions',
          async () => (await io.of(name).adapter.serverCount()) === serverCount,
        );
    await soon('the readers', () => {
      for (const [index, { io }] of this.#servers.entries())
        io.of(barrierNamespace).emit('ready', index);
      return this.#barrierClients.every(
        (client) => new Set(client.values('ready')).size === serverCount,
      );
    });
  }

  #perform(operation: Operation, index: number): unknown {
    switch (operation.type) {
      case 'emit':
        return void this.#select(operation).emit(
          'e',
          this.#label(operation, index),
          ...operation.args,
        );
      case 'emitWithAck': {
        const label = { ...this.#label(operation, index), isVoid: operation.isVoid };
        return this.#select(operation)
          .timeout(timeoutMs)
          .emitWithAck('e', label, ...operation.args)
          .then(unordered);
      }
      case 'fetchSockets':
        return this.#select(operation)
          .timeout(timeoutMs)
          .fetchSockets()
          .then((sockets) => unordered(sockets.map((socket) => this.#detailsOf(socket))));
      case 'socketsJoin':
      case 'socketsLeave':
        return this.#select(operation)[operation.type](this.#namesOf(operation.targets));
      case 'disconnectSockets':
        return this.#select(operation).disconnectSockets(operation.close);
      case 'serverSideEmit':
      case 'serverSideEmitWithAck': {
        const { type, server, nsp, args } = operation;
        // Redis counts the servers before it sends a request, so a plain event can overtake that.
        const label: Label = { source: `${type} of ${server}`, operation: index };
        const namespace = at(this.#servers, server).io.of(nsp);
        if (type === 'serverSideEmit') return void namespace.serverSideEmit('e', label, ...args);
        return namespace.serverSideEmitWithAck('e', label, ...args).then(unordered);
      }
      case 'socketEmit':
      case 'socketBroadcast': {
        const { socket, server } = at(this.#users, operation.client);
        const sender = operation.type === 'socketEmit' ? socket : socket.broadcast;
        // Without recovery, `socket.emit` bypasses the adapter, and overtakes the broadcasts of the streams adapter.
        const isDirect = operation.type === 'socketEmit' && !this.#setup.hasRecovery;
        const label = this.#label(
          { ...operation, server, flag: isDirect ? 'local' : undefined },
          index,
        );
        return void sender.emit('e', label, ...operation.args);
      }
      case 'setData':
        return void (at(this.#users, operation.client).socket.data = operation.data);
      case 'drop':
        return this.#drop(at(this.#users, operation.client));
      case 'connect':
        return this.#connect(operation.client, operation.server);
    }
  }

  #label(
    event: Pick<Target, 'server' | 'flag'> & { type: string; args: unknown[] },
    operation: number,
  ): Label {
    const { type, server, flag, args } = event;
    // The streams adapter has a separate path for local events, and one for acknowledged ones.
    const path = this.#setup.reference === 'streams' && [flag === 'local', type === 'emitWithAck'];
    const hasExtraOffset = this.#setup.hasRecovery && (flag === 'local' || flag === 'volatile');
    return {
      source: `server ${server} ${String(path)}`,
      operation,
      ...(hasExtraOffset && { argsMax: args.length }),
    };
  }

  #onEvent(observer: string, label: Label, given: unknown[]): void {
    const ack = typeof given.at(-1) === 'function' ? (given.pop() as Ack) : undefined;
    const args = given.slice(0, label.argsMax);
    const hasOffset =
      this.#setup.hasRecovery &&
      observer.startsWith('client') &&
      !ack &&
      label.argsMax === undefined;
    if (hasOffset) args.push(typeof args.pop());
    this.#observe(`${observer} from ${label.source}`, [label.operation, args]);
    if (label.isVoid === true) ack?.();
    else ack?.([observer, args]);
  }

  #select({ server, nsp, rooms, except, flag }: Target): ReturnType<Server['to']> {
    const operator = at(this.#servers, server)
      .io.of(nsp)
      .to(this.#namesOf(rooms))
      .except(this.#namesOf(except));
    if (flag === undefined) return operator;
    return flag === 'compress' ? operator.compress(false) : operator[flag];
  }

  #namesOf(rooms: readonly Room[]): string[] {
    return rooms.map((room) =>
      typeof room === 'object' ? at(this.#users, room.client).socket.id : (room as string),
    );
  }

  async #drop({ client, socket }: User): Promise<void> {
    if (!socket.connected) return;
    // A client can recover only from the offset of an event.
    const count = client.values('offset').length;
    socket.emit('offset');
    await soon('an offset', () => client.values('offset').length > count);
    client.socket.io.engine.close();
    await soon('the disconnection', () => socket.disconnected);
  }

  async #connect(index: number, server: number): Promise<unknown> {
    const user = at(this.#users, index);
    const { client } = user;
    if (user.socket.connected) return undefined;
    await soon('the old connection', () => client.socket.io.engine.readyState === 'closed');
    const recovered = await client.reconnect(at(this.#servers, server));
    Object.assign(user, { server, socket: this.#socketOf(index, client, server) });
    return { recovered };
  }

  #socketOf(index: number, { id }: TestClient, server: number): Socket {
    const socket = at(this.#servers, server).io.of(at(clientNamespaces, index)).sockets.get(id);
    if (socket === undefined)
      throw new Error(`client ${index} is not connected to server ${server}`);
    const earlier = [...this.#aliases.values()].filter((alias) => alias.startsWith(`${index}.`));
    if (!this.#aliases.has(id)) this.#aliases.set(id, `${index}.${earlier.length}`);
    return socket;
  }

  /** Resolves when every server has carried out the operations so far, and every client has their events. */
  async #settle(): Promise<void> {
    const count = (this.#barriers += serverCount);
    const senders = this.#servers.map(({ io }) => io.of(barrierNamespace));
    for (const sender of senders) sender.emit('barrier');
    await Promise.all(senders.map((sender) => sender.serverSideEmitWithAck('barrier')));
    await soon('the barrier', () =>
      this.#barrierClients.every((client) => client.values('barrier').length === count),
    );
    await Promise.all(
      this.#users.map(({ client, socket }) =>
        socket.connected
          ? client.socket.timeout(timeoutMs).emitWithAck('flush')
          : soon('the disconnection', () => client.socket.disconnected),
      ),
    );
  }

  #detailsOf({
    id,
    rooms,
    data,
    handshake,
  }: Pick<Socket, 'id' | 'rooms' | 'data' | 'handshake'>): object {
    const names = [...rooms].map((room) => this.#aliases.get(room) ?? room);
    return {
      id: this.#aliases.get(id),
      rooms: unordered(names),
      data,
      handshake: Object.keys(handshake),
    };
  }

  #observe(key: string, value: unknown): void {
    (this.#observations[key] ??= []).push(describe(value));
  }
}

export function describe(value: unknown): string {
  return inspect(value, {
    depth: null,
    breakLength: Infinity,
    compact: true,
    maxStringLength: null,
  });
}

function unordered(values: readonly unknown[]): unknown[] {
  return values.toSorted((a, b) => (describe(a) < describe(b) ? -1 : 1));
}

function at<Item>(items: readonly Item[], index: number): Item {
  const item = items[index];
  if (item === undefined) throw new Error(`no item at ${index}`);
  return item;
}

/** Polls more often than `until`, because each step waits several times. */
async function soon(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + timeoutMs; !(await condition()); await sleep(1))
    if (performance.now() > endMs) throw new Error(`still waiting: ${what}`);
}
