/**
 * Connection state recovery in one namespace. The missed broadcasts are sent when the socket connects, and not when its
 * session is found: middleware runs in between, may take long, and may reject the client.
 */
import type { Session } from 'socket.io-adapter';
import { deferred, Scope } from '../../common/call-scope.js';
import { decodeFrame } from './encoding.js';
import type { ClientOffset } from './history.js';
import { formatOffset, parseOffset } from './history.js';
import type { Instance } from './instance.js';
import type { Broadcast, Envelope, SessionRecord } from './messages.js';
import type { Namespace, ServerSocket } from './server-types.js';
import { eventPacketType } from './server-types.js';

/** It covers an election and the detection of a failed instance. After it, the client gets a new session. */
const restoreMsMax = 10_000;

export class Recovery {
  readonly #instance: Instance;
  readonly #nsp: Namespace;
  /** By socket ID, the restored sessions whose sockets have not connected yet. */
  readonly #restored = new Map<string, { offset: ClientOffset; generation: number }>();
  readonly #connected = new WeakSet<ServerSocket>();
  /**
   * By instance and socket ID, the `seq` up to which a client received that instance's broadcasts directly. An instance
   * that was only cut off stores them after the client has moved here.
   */
  readonly #received = new Map<string, Map<string, number>>();

  constructor(instance: Instance, nsp: Namespace) {
    this.#instance = instance;
    this.#nsp = nsp;
  }

  /** The offset of a connected client that has received everything so far. */
  currentOffset(): string {
    const { reader, outbox, context } = this.#instance;
    return this.#format({ position: reader.position, instance: context.id, seq: outbox.seq });
  }

  /** The sockets that have a broadcast already. */
  receiversOf({ from, seq }: Envelope): string[] {
    const sockets = this.#received.get(from);
    if (sockets === undefined) return [];
    for (const [sid, last] of sockets) if (last < seq) sockets.delete(sid);
    if (sockets.size === 0) this.#received.delete(from);
    return [...sockets.keys()];
  }

  async restore(pid: string, offsetText: string): Promise<Session | undefined> {
    const { context, reader, history } = this.#instance;
    const offset = parseOffset(offsetText);
    if (offset === undefined) return undefined;
    const record = await this.#finalRecord(pid, offset);
    if (record === undefined || record.state === 'ended') return undefined;
    const { sid, rooms, data, generation, timeMs, keepMs } = record;
    // A failed instance has not recorded the disconnection, so the earliest possible time counts.
    const sinceMs = record.state === 'connected' ? Math.max(timeMs, offset.timeMs) : timeMs;
    const isExpired = sinceMs + keepMs < context.clock.wallMs();
    const isKnown = history.covers(offset) && offset.position <= reader.position;
    const isInUse = this.#restored.has(sid) || this.#nsp.sockets.has(sid);
    if (isExpired || !isKnown || isInUse) return undefined;
    this.#restored.set(sid, { offset, generation: generation + 1 });
    return { sid, pid, rooms: [...rooms], data, missedPackets: [] };
  }

  /** Ends the old connection of a client that has reconnected before this instance noticed its loss. */
  release(sid: string): void {
    const socket = this.#nsp.sockets.get(sid);
    if (socket === undefined) return;
    this.#instance.sessionWriter.end(socket, 'disconnected');
    socket.disconnect();
  }

  /** The first room that a socket joins after its middleware is its own, directly before the client is told. */
  onJoin(socket: ServerSocket): void {
    const { history, sessionWriter } = this.#instance;
    if (this.#connected.has(socket)) return;
    this.#connected.add(socket);
    const restored = this.#restored.get(socket.id);
    this.#restored.delete(socket.id);
    if (!socket.recovered) return sessionWriter.begin(socket, 0);
    // The history has moved on during the middleware. The client's next attempt gets a new session.
    if (restored === undefined || !history.covers(restored.offset)) return socket.conn.close();
    sessionWriter.begin(socket, restored.generation);
    this.#replay(socket, restored.offset);
  }

  /** Also called for a socket that the middleware has rejected. */
  onRemove(sid: string): void {
    this.#restored.delete(sid);
    for (const [instance, sockets] of this.#received)
      if (sockets.delete(sid) && sockets.size === 0) this.#received.delete(instance);
    const socket = this.#nsp.sockets.get(sid);
    if (socket !== undefined) this.#instance.sessionWriter.end(socket, 'ended');
  }

  /** The record after the session's previous instance has let go of it, or has failed. Undefined if the offset is lost. */
  async #finalRecord(pid: string, offset: ClientOffset): Promise<SessionRecord | undefined> {
    const { context, reader, sessions, members, requests } = this.#instance;
    const { clock, id, leaving } = context;
    const scope = new Scope(clock, 'recovery', { timeoutMs: restoreMsMax }, leaving);
    try {
      const [isValid] = await Promise.all([
        reader.isOfThisHistory(offset.position, scope.signal),
        this.#instance.synchronize(scope.signal),
      ]);
      const record = sessions.get(pid);
      if (!isValid || record?.nsp !== this.#nsp.name) return undefined;
      const { state, from, nsp, sid } = record;
      if (state !== 'connected' || (from !== id && !members.others.has(from))) return record;
      if (from === id) {
        this.release(sid);
        await this.#instance.synchronize(scope.signal);
      } else {
        const released = deferred<void>();
        const onEnd = (error?: Error): void =>
          error ? released.reject(error) : released.resolve();
        const collector = { timeoutMs: restoreMsMax, onValues() {}, onEnd };
        requests.ask({ type: 'releaseSession', nsp, sid }, collector);
        await released.promise;
      }
      const final = sessions.get(pid);
      // Otherwise another connection has recovered it meanwhile.
      return final?.generation === record.generation ? final : undefined;
    } finally {
      scope.end();
    }
  }

  #replay(socket: ServerSocket, offset: ClientOffset): void {
    const { history, reader, context } = this.#instance;
    for (const entry of history.missedSince(offset, this.#nsp.name, socket.rooms)) {
      const { data } = decodeFrame(Buffer.from(entry.frame, 'latin1')) as Broadcast;
      const next =
        entry.position === undefined
          ? { position: reader.position, instance: context.id, seq: entry.seq }
          : { ...offset, position: entry.position };
      socket.packet({ type: eventPacketType, data: [...data, this.#format(next)] });
    }
    if (offset.instance === context.id) return;
    const sockets = this.#received.get(offset.instance) ?? new Map<string, number>();
    this.#received.set(offset.instance, sockets.set(socket.id, offset.seq));
  }

  #format(offset: Omit<ClientOffset, 'timeMs'>): string {
    return formatOffset({ ...offset, timeMs: Math.floor(this.#instance.context.clock.wallMs()) });
  }
}
