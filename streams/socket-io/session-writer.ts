/**
 * Stores the sessions of this instance's sockets. Socket.IO hands a session over only when its client disconnects, which
 * a killed process never does, so they are also written when they begin and when they change.
 */
import { createHash } from 'node:crypto';
import type { Timer } from '../../common/clock.js';
import { asLogLogError } from '../../proto/errors.js';
import type { Context } from './context.js';
import { encodeFrame } from './encoding.js';
import type { SessionRecord } from './messages.js';
import type { Outbox } from './outbox.js';
import type { ServerSocket } from './server-types.js';

/** Changes of `socket.data` raise no event, so the sockets are compared in turn. */
const scanIntervalMs = 1000;
const scannedMax = 1000;

interface Tracked {
  readonly socket: ServerSocket;
  readonly generation: number;
  /** The hash of the rooms and data that were written last. */
  written?: string | undefined;
}

const unencodable = 'unencodable';

export class SessionWriter {
  readonly #context: Context;
  readonly #outbox: Outbox;
  /** By private session ID, in the order of the next scan. */
  readonly #tracked = new Map<string, Tracked>();
  readonly #changed = new Set<Tracked>();
  #timer: Timer | undefined;

  constructor(context: Context, outbox: Outbox) {
    this.#context = context;
    this.#outbox = outbox;
    context.leaving.addEventListener('abort', () => this.#timer?.cancel());
  }

  begin(socket: ServerSocket, generation: number): void {
    this.#tracked.set(socket.pid, { socket, generation });
    this.touch(socket);
    this.#scheduleScan();
  }

  touch(socket: ServerSocket): void {
    const tracked = this.#tracked.get(socket.pid);
    if (tracked === undefined) return;
    if (this.#changed.size === 0) this.#context.clock.soon(() => this.flush());
    this.#changed.add(tracked);
  }

  /** Does nothing if the session has ended here before. */
  end(socket: ServerSocket, state: 'disconnected' | 'ended'): void {
    const tracked = this.#tracked.get(socket.pid);
    if (tracked?.socket !== socket) return;
    this.#forget(tracked);
    this.#write(tracked, state);
  }

  /** Disconnects the socket of a session that another instance has recovered while this one was thought to be gone. */
  onRecord({ pid, generation }: SessionRecord): void {
    const tracked = this.#tracked.get(pid);
    if (tracked === undefined || tracked.generation >= generation) return;
    this.#forget(tracked);
    tracked.socket.disconnect();
  }

  /** Precedes every broadcast, so that none is replayed to a session that had left its room. */
  flush(): void {
    for (const tracked of this.#changed) this.#write(tracked, 'connected');
    this.#changed.clear();
  }

  /** The process may exit without closing its server. */
  suspendAll(): void {
    this.#changed.clear();
    for (const tracked of this.#tracked.values()) this.#write(tracked, 'disconnected');
  }

  /** The scan writes every session again, for an instance that started after their records left the stream. */
  rewrite(): void {
    for (const tracked of this.#tracked.values()) tracked.written = undefined;
  }

  #forget(tracked: Tracked): void {
    this.#tracked.delete(tracked.socket.pid);
    this.#changed.delete(tracked);
  }

  #scheduleScan(): void {
    const { clock, leaving } = this.#context;
    if (this.#tracked.size > 0 && !leaving.aborted)
      this.#timer ??= clock.after(scanIntervalMs, () => this.#scan());
  }

  #scan(): void {
    let left = Math.min(scannedMax, this.#tracked.size);
    for (const [pid, tracked] of this.#tracked) {
      if ((left -= 1) < 0 || this.#outbox.isCongested) break;
      this.#tracked.delete(pid);
      this.#tracked.set(pid, tracked);
      this.#write(tracked, 'connected');
    }
    this.#timer = undefined;
    this.#scheduleScan();
  }

  #write(tracked: Tracked, state: SessionRecord['state']): void {
    const { socket } = tracked;
    try {
      const content =
        state === 'ended'
          ? { rooms: [], data: {} }
          : { rooms: [...socket.rooms], data: socket.data };
      const hash = createHash('sha256').update(encodeFrame(content)).digest('base64');
      if (state === 'connected' && hash === tracked.written) return;
      this.#outbox.send({ ...this.#headerOf(tracked), state, ...content });
      tracked.written = hash;
    } catch (error) {
      const { code } = asLogLogError(error);
      if (code === 'CLOSED' || tracked.written === unencodable) return;
      this.#context.warnings.dropped('session', error);
      if (code === 'RESOURCE_EXHAUSTED' || state === 'ended') return;
      // An earlier record would be recovered with outdated data.
      this.#write(tracked, 'ended');
      tracked.written = unencodable;
    }
  }

  #headerOf({ socket, generation }: Tracked): Omit<SessionRecord, 'state' | 'rooms' | 'data'> {
    const { id: sid, pid, nsp } = socket;
    const keepMs = nsp.server.opts.connectionStateRecovery?.maxDisconnectionDuration ?? 0;
    const timeMs = Math.floor(this.#context.clock.wallMs());
    // JSON has no Infinity.
    const limits = { timeMs, keepMs: Math.min(keepMs, Number.MAX_SAFE_INTEGER) };
    return { type: 'session', nsp: nsp.name, pid, sid, generation, ...limits };
  }
}
