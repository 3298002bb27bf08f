/**
 * The adapter of one namespace. An operation takes effect on the local sockets at once, as without a cluster, and on the
 * other instances when they read it.
 *
 * It does not extend `ClusterAdapter`, which delivers locally only after the write, in an order that offsets cannot
 * describe, and counts the servers of each namespace by heartbeats.
 */
import type { BroadcastOptions, Room, Session, SocketId } from 'socket.io-adapter';
import { Adapter } from 'socket.io-adapter';
import { Scope, timeoutMsMax } from '../../common/call-scope.js';
import { asLogLogError } from '../../proto/errors.js';
import type { Endpoint, Instance } from './instance.js';
import type { Audience, Broadcast, ClientEvent, Command, Envelope, Request } from './messages.js';
import { Recovery } from './recovery.js';
import type { Collector, Respond } from './requests.js';
import type { Namespace, Packet, ServerSocket } from './server-types.js';
import { eventPacketType } from './server-types.js';

/** As in the adapters of Socket.IO. */
const requestMsDefault = 5000;

/** Keeps most replies to `fetchSockets` below the size limit of a message. The others are split again. */
const socketsPerReplyMax = 100;

export class StreamAdapter extends Adapter implements Endpoint {
  declare readonly nsp: Namespace;
  readonly #instance: Instance;
  readonly #recovery: Recovery | undefined;

  constructor(nsp: Namespace, instance: Instance) {
    super(nsp);
    this.#instance = instance;
    if (nsp.server.opts.connectionStateRecovery) this.#recovery = new Recovery(instance, nsp);
    instance.attach(nsp.name, this);
  }

  override close(): Promise<void> {
    // `Server.close` closes its engine next, and throws if the server only emits and so has none.
    if (this.nsp.name === '/') this.nsp.server.engine ??= { close() {} };
    return this.#instance.detach(this.nsp.name, this);
  }

  override serverCount(): Promise<number> {
    return Promise.resolve(1 + this.#instance.members.others.size);
  }

  override addAll(id: SocketId, rooms: Set<Room>): void {
    const socket = this.#recovery && this.nsp.sockets.get(id);
    // Before the listeners of room events run, which may broadcast.
    if (socket !== undefined) this.#recovery?.onJoin(socket);
    void super.addAll(id, rooms);
    if (socket !== undefined) this.#instance.sessionWriter.touch(socket);
  }

  override del(id: SocketId, room: Room): void {
    void super.del(id, room);
    const socket = this.#recovery && this.nsp.sockets.get(id);
    if (socket !== undefined) this.#instance.sessionWriter.touch(socket);
  }

  override delAll(id: SocketId): void {
    this.#recovery?.onRemove(id);
    super.delAll(id);
  }

  override persistSession({ sid }: Pick<Session, 'sid'>): void {
    const socket = this.nsp.sockets.get(sid);
    if (socket !== undefined) this.#instance.sessionWriter.end(socket, 'disconnected');
  }

  /** The declaration of the base class omits that there may be no session. */
  override async restoreSession(pid: string, offset: string): Promise<Session> {
    return (await this.#recovery?.restore(pid, offset)) as Session;
  }

  override broadcast(packet: Packet, opts: BroadcastOptions): void {
    // With recovery, `socket.emit` arrives here too. Only the local socket can acknowledge it.
    if (packet.id !== undefined) return super.broadcast(packet, opts);
    const { local, volatile } = opts.flags ?? {};
    const isShared = !local && !(volatile && this.#instance.outbox.isCongested);
    const recoverable = (this.#recovery !== undefined && !volatile) || undefined;
    if (!isShared || this.#send({ type: 'broadcast', ...this.#eventOf(packet, opts), recoverable }))
      this.#deliver(packet.data, opts);
  }

  override broadcastWithAck(
    packet: Packet,
    opts: BroadcastOptions,
    onClientCount: (count: number) => void,
    ack: (value: unknown) => void,
  ): void {
    // Socket.IO calls `serverCount` next, and waits for that many counts. The members that reply may differ by then.
    const otherCount = this.#instance.members.others.size;
    let remoteAcks = 0;
    let open = 2;
    let localCount = 0;
    const finishPart = (): void => {
      if ((open -= 1) > 0) return;
      for (let i = 0; i < otherCount; i += 1) onClientCount(0);
      onClientCount(localCount + remoteAcks);
    };
    const timeoutMs = timeoutOf(opts);
    const collector: Collector = {
      timeoutMs,
      onValues(values) {
        remoteAcks += values.length;
        for (const value of values) ack(value);
      },
      // Socket.IO has no way to report a failure but its own timeout.
      onEnd: (error) => void (error ?? finishPart()),
    };
    const request: Request = {
      type: 'broadcastWithAck',
      ...this.#eventOf(packet, opts),
      timeoutMs,
    };
    if (opts.flags?.local) finishPart();
    else if (!this.#ask(request, collector)) return;
    super.broadcastWithAck(packet, opts, (count) => (localCount = count), ack);
    finishPart();
  }

  override addSockets(opts: BroadcastOptions, targets: Room[]): void {
    if (opts.flags?.local || this.#send({ type: 'join', ...this.#audienceOf(opts), targets }))
      super.addSockets(opts, targets);
  }

  override delSockets(opts: BroadcastOptions, targets: Room[]): void {
    if (opts.flags?.local || this.#send({ type: 'leave', ...this.#audienceOf(opts), targets }))
      super.delSockets(opts, targets);
  }

  override disconnectSockets(opts: BroadcastOptions, close: boolean): void {
    if (opts.flags?.local || this.#send({ type: 'disconnect', ...this.#audienceOf(opts), close }))
      super.disconnectSockets(opts, close);
  }

  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    const sockets: unknown[] = this.#socketsIn(opts);
    if (opts.flags?.local) return sockets;
    return new Promise((resolve, reject) => {
      this.#ask(
        { type: 'fetchSockets', ...this.#audienceOf(opts) },
        {
          timeoutMs: timeoutOf(opts),
          onValues: (values) => void sockets.push(...values),
          // Disconnect handlers call this during shutdown, where a rejection would usually be unhandled.
          onEnd: (error) => (error && error.code !== 'CLOSED' ? reject(error) : resolve(sockets)),
        },
      );
    });
  }

  override serverSideEmit(args: unknown[]): void {
    const nsp = this.nsp.name;
    const ack = args.at(-1);
    if (typeof ack !== 'function')
      return void this.#send({ type: 'serverSideEmit', nsp, data: args });
    const responses: unknown[] = [];
    this.#ask(
      { type: 'serverSideEmitWithAck', nsp, data: args.slice(0, -1) },
      {
        timeoutMs: requestMsDefault,
        onValues: (values) => void responses.push(...values),
        onEnd: (error) => void ack(error ?? null, responses),
      },
    );
  }

  carryOut(command: Command & Envelope): void {
    switch (command.type) {
      case 'broadcast': {
        const except = [...command.except, ...(this.#recovery?.receiversOf(command) ?? [])];
        return this.#deliver(command.data, optionsOf({ ...command, except }));
      }
      case 'join':
        return super.addSockets(optionsOf(command), [...command.targets]);
      case 'leave':
        return super.delSockets(optionsOf(command), [...command.targets]);
      case 'disconnect':
        return super.disconnectSockets(optionsOf(command), command.close);
      case 'serverSideEmit':
        return this.nsp._onServerSideEmit(command.data);
    }
  }

  answer(request: Request, respond: Respond): void {
    switch (request.type) {
      case 'broadcastWithAck':
        return this.#collectAcks(request, respond);
      case 'fetchSockets': {
        const sockets = this.#socketsIn(optionsOf(request)).map(detailsOf);
        do respond(sockets.splice(0, socketsPerReplyMax), sockets.length === 0);
        while (sockets.length > 0);
        return;
      }
      case 'serverSideEmitWithAck':
        // The listener may take its time, or be missing.
        respond([], false);
        return this.nsp._onServerSideEmit([
          ...request.data,
          (value: unknown) => respond([value], true),
        ]);
      case 'releaseSession':
        try {
          return this.#recovery?.release(request.sid);
        } finally {
          respond([], true);
        }
    }
  }

  dropClients(): void {
    for (const socket of this.nsp.sockets.values()) socket.conn.close();
  }

  /** False if the local sockets must not receive it either; see `#notSent`. */
  #send(command: Command): boolean {
    const { outbox, history, sessionWriter, context } = this.#instance;
    sessionWriter.flush();
    try {
      const { seq, frame } = outbox.send(command);
      if (command.type === 'broadcast' && command.recoverable)
        history.add({ ...command, from: context.id, seq }, frame);
      return true;
    } catch (error) {
      return this.#notSent(command.type, error);
    }
  }

  #ask(request: Request, collector: Collector): boolean {
    try {
      this.#instance.requests.ask(request, collector);
      return true;
    } catch (error) {
      const failure = asLogLogError(error);
      queueMicrotask(() => collector.onEnd(failure));
      return failure.code === 'CLOSED' || this.#notSent(request.type, failure);
    }
  }

  /**
   * An invalid packet reaches no client, so that it also fails on a developer's single instance. During an outage, the
   * local clients are still served. Throwing would crash a server that relays what its clients send.
   */
  #notSent(type: string, error: unknown): boolean {
    this.#instance.context.warnings.dropped(type, error);
    const { code } = asLogLogError(error);
    return code === 'RESOURCE_EXHAUSTED' || code === 'CLOSED';
  }

  /** A client takes the last string argument of any event for its offset, so volatile and local ones have one too. */
  #deliver(args: Broadcast['data'], opts: BroadcastOptions): void {
    const data = this.#recovery === undefined ? args : [...args, this.#recovery.currentOffset()];
    super.broadcast({ type: eventPacketType, data }, opts);
  }

  #collectAcks(request: ClientEvent & { readonly timeoutMs: number }, respond: Respond): void {
    const { clock, leaving } = this.#instance.context;
    const opts = optionsOf(request);
    const sockets = this.#socketsIn(opts);
    let left = sockets.length;
    respond([], left === 0);
    if (left === 0) return;
    const packet: Packet = { type: eventPacketType, data: request.data };
    const scope = new Scope(clock, 'broadcast', { timeoutMs: request.timeoutMs }, leaving);
    scope.onAbort(() => {
      for (const { acks } of sockets) acks.delete(packet.id ?? NaN);
    });
    const ack = (value: unknown): void => {
      respond([value], (left -= 1) === 0);
      if (left === 0) scope.end();
    };
    super.broadcastWithAck(packet, opts, () => {}, ack);
  }

  /** Synchronous, unlike `fetchSockets` of the base class, so that it sees the same sockets as a broadcast. */
  #socketsIn({ rooms, except }: BroadcastOptions): ServerSocket[] {
    const idsIn = (names: Iterable<Room>): Set<SocketId> =>
      new Set([...names].flatMap((name) => [...(this.rooms.get(name) ?? [])]));
    const excluded = idsIn(except ?? []);
    return [...(rooms.size === 0 ? this.sids.keys() : idsIn(rooms))].flatMap((id) =>
      excluded.has(id) ? [] : (this.nsp.sockets.get(id) ?? []),
    );
  }

  #audienceOf({ rooms, except }: BroadcastOptions): Audience {
    return { nsp: this.nsp.name, rooms: [...rooms], except: [...(except ?? [])] };
  }

  #eventOf({ data }: Packet, opts: BroadcastOptions): ClientEvent {
    const { volatile, compress } = opts.flags ?? {};
    return { ...this.#audienceOf(opts), data, volatile, compress };
  }
}

function optionsOf(given: Audience & Partial<ClientEvent>): BroadcastOptions {
  const { rooms, except, volatile, compress } = given;
  const flags = { ...(volatile && { volatile }), ...(compress !== undefined && { compress }) };
  return { rooms: new Set(rooms), except: new Set(except), flags };
}

function timeoutOf({ flags }: BroadcastOptions): number {
  const timeoutMs = Number(flags?.timeout);
  return timeoutMs >= 0 ? Math.min(timeoutMs, timeoutMsMax) : requestMsDefault;
}

/** express-session adds its store to the handshake, and that is circular. */
function detailsOf({ id, handshake, rooms, data }: ServerSocket): object {
  return { id, handshake: { ...handshake, sessionStore: undefined }, rooms: [...rooms], data };
}
