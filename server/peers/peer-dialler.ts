/** The connection that a node dials to another one: that node's messages arrive on it. */
import type { Socket } from 'node:net';
import { type RawData, WebSocket } from 'ws';
import type { Timer } from '../../common/clock.js';
import { peerVersions } from '../raft/types.js';
import type { NodeId } from '../raft/types.js';
import { HandshakeTimeout } from './handshake-timeout.js';
import { ImpliedHeartbeats } from './implied-heartbeats.js';
import type { PeerHello } from './peer-codec.js';
import {
  decodePeerHello,
  decodePeerMessage,
  encodePeerHello,
  helloOf,
  mismatch,
} from './peer-codec.js';
import type { ConnectionOptions } from './peer-connections.js';
import {
  closeWhenSilent,
  decoded,
  linkTimeoutMs,
  pingIntervalMs,
  pingRegularly,
  rejectedCloseCode,
  rivalCloseCode,
  unproven,
} from './peer-connections.js';
import type { PeerHandlers, PeerMessage } from './peer-messages.js';
import { openPeerSocket, whenOvertaken } from './peer-socket.js';

/** Short, because followers of a leader that was killed wait for this dial to be refused. */
const redialMsMin = 20;
export const redialMsMax = 1_000;

/** Restarting takes a node some seconds; a longer absence is worth a warning. */
const absenceMsMax = 10_000;

/** Why there is no connection. A rejection does not go away by itself, an absence may. */
interface Problem {
  readonly type: 'rejection' | 'absence';
  readonly reason: string;
}

export class PeerDialler {
  readonly address: string;
  /** `address`, or the peer's other one after a failure there. */
  #dialled: string;
  readonly #peer: NodeId;
  readonly #options: ConnectionOptions;
  readonly #handlers: PeerHandlers;
  readonly #timeout: HandshakeTimeout;
  #websocket: WebSocket | undefined;
  /** The number of the process at the other end; null before its hello. */
  #process: number | null = null;
  #redialTimer: Timer | undefined;
  #redialMs = redialMsMin;
  /** When the peer was last connected, or first dialled. */
  #absentSinceMs: number;
  /** What has been logged since then. */
  #reported = '';
  #closed = false;
  /** See `PeerTransport.receivedUpToMs`. A pong queues behind everything that the peer has sent before. */
  receivedUpToMs: number = Infinity;
  /** The bytes from the peer on all connections, including those of an unfinished message. */
  receivedBytes = 0;

  /** Dials at once, and again whenever the connection is lost. */
  constructor(peer: NodeId, address: string, options: ConnectionOptions, handlers: PeerHandlers) {
    this.#peer = peer;
    this.address = address;
    this.#dialled = address;
    this.#options = options;
    this.#handlers = handlers;
    this.#timeout = new HandshakeTimeout(linkTimeoutMs(options));
    this.#absentSinceMs = options.clock.monotonicMs();
    this.#dial();
  }

  /** Closes the connection, if there is one, and dials at once. */
  redial(): void {
    this.#redialMs = 0;
    if (this.#websocket !== undefined) {
      this.#websocket.terminate();
    } else if (!this.#closed) {
      this.#redialTimer?.cancel();
      this.#dial();
    }
  }

  /**
   * Tells at which address another process than this one runs as the peer; null if there is none.
   * The address in --peers decides who the peer is, so nobody takes its place by connecting here.
   *
   * The connection may be that of a process that is gone, after a power cut or behind a broken link.
   * Only an answer to a new question shows that it is there: if none comes, the connection is closed.
   */
  findRival(process: number, onFound: (address: string | null) => void): void {
    const websocket = this.#websocket;
    if (websocket === undefined || this.#process === null || this.#process === process) {
      onFound(null);
      return;
    }
    const question = this.#options.random.bytes(8);
    const end = (address: string | null) => {
      websocket.off('pong', onPong).off('close', onClose);
      onFound(address);
    };
    const onPong = (answer: Buffer) => {
      if (answer.equals(question)) end(this.#dialled);
    };
    const onClose = () => end(null);
    websocket.on('pong', onPong).on('close', onClose).ping(question);
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#redialTimer?.cancel();
    const websocket = this.#websocket;
    if (websocket === undefined) return;
    await new Promise<void>((resolve) => {
      websocket.once('close', () => resolve());
      websocket.terminate();
    });
  }

  #dial(): void {
    const { clock, certificates } = this.#options;
    const { websocket, isReached } = openPeerSocket(this.#dialled, this.#options);
    this.#websocket = websocket;
    this.#process = null;
    let hello: PeerHello | undefined;
    const heartbeats = this.#impliedHeartbeats(websocket, () => hello);
    let problem: Problem | undefined;
    const end = (type: Problem['type'], reason: string) => {
      problem ??= { type, reason };
      websocket.terminate();
    };
    const startMs = clock.monotonicMs();
    const timer = this.#limitHandshake(isReached, (reason) => end('absence', reason));
    websocket.on('error', (error) => {
      problem ??= { type: isOfCertificate(error) ? 'rejection' : 'absence', reason: error.message };
      if (isRefusal(error) && !this.#closed) this.#handlers.onGone(this.#peer);
    });
    websocket.once('unexpected-response', (_request, { statusCode }) =>
      end('absence', statusCode === 503 ? 'it is still starting' : `HTTP status ${statusCode}`),
    );
    websocket.once('upgrade', ({ socket }) => {
      this.#watch(websocket, socket, heartbeats);
      const wrong = unproven(this.#peer, socket, certificates);
      if (wrong !== undefined) end('rejection', wrong);
    });
    websocket.once('open', () => websocket.send(encodePeerHello(helloOf(this.#options))));
    websocket.on('message', (data) => {
      if (websocket.readyState !== WebSocket.OPEN || this.#closed) return;
      if (hello !== undefined) {
        const wrong = this.#receive(hello.incarnation, data, heartbeats);
        if (wrong !== undefined) end('rejection', wrong);
        return;
      }
      const first = this.#shakeHands(data);
      if (typeof first === 'string') {
        end('rejection', first);
        return;
      }
      hello = first;
      this.#timeout.completed(clock.monotonicMs() - startMs);
      timer.cancel();
    });
    websocket.once('close', (code, reason) => {
      timer.cancel();
      this.#websocket = undefined;
      this.receivedUpToMs = Infinity;
      if (this.#closed) return;
      if (hello !== undefined) this.#absentSinceMs = clock.monotonicMs();
      if (code === rejectedCloseCode || code === rivalCloseCode)
        problem = { type: 'rejection', reason: reason.toString() };
      if (code === rivalCloseCode)
        this.#handlers.onRival(`${reason.toString()} (says ${this.#peer})`);
      this.#report(problem ?? { type: 'absence', reason: 'the connection was closed' });
      this.#redialLater(hello !== undefined);
    });
  }

  #impliedHeartbeats(websocket: WebSocket, hello: () => PeerHello | undefined): ImpliedHeartbeats {
    const pongsMax = linkTimeoutMs(this.#options) / pingIntervalMs;
    const heartbeats = new ImpliedHeartbeats(this.#options.clock, pongsMax, (heartbeat) => {
      const incarnation = hello()?.incarnation;
      if (incarnation !== undefined && websocket.readyState === WebSocket.OPEN)
        this.#handlers.onMessage(this.#peer, incarnation, heartbeat);
    });
    websocket.on('ping', () => heartbeats.onPing()).on('pong', () => heartbeats.onPong());
    websocket.once('close', () => heartbeats.close());
    return heartbeats;
  }

  /** Calls `fail` if the handshake times out, or if a later connection shows that it has stalled. */
  #limitHandshake(isReached: () => boolean, fail: (reason: string) => void): Timer {
    const timeoutMs = this.#timeout.ms;
    const timer = this.#options.clock.after(timeoutMs, () => {
      trials.cancel();
      // Waiting longer for a host that does not answer at all would only delay the next attempt.
      if (isReached()) this.#timeout.expired();
      fail(`no hello within ${timeoutMs} ms`);
    });
    const trials = whenOvertaken(this.#dialled, this.#options, () => {
      this.#redialMs = 0;
      fail('the handshake has stalled');
    });
    return {
      cancel() {
        timer.cancel();
        trials.cancel();
      },
    };
  }

  /** Pings the peer, and follows the progress of what it sends. */
  #watch(websocket: WebSocket, socket: Socket, heartbeats: ImpliedHeartbeats): void {
    const { clock, roundTrips } = this.#options;
    pingRegularly(websocket, this.#options, (durationMs) => {
      roundTrips.observe(durationMs, this.#peer);
      this.receivedUpToMs = clock.monotonicMs() - durationMs;
    });
    websocket.once('message', () => {
      this.receivedUpToMs = clock.monotonicMs();
      closeWhenSilent(websocket, socket, this.#options, true);
      // This listener follows that of ws, which emits the frames of a chunk synchronously.
      socket.on('data', (chunk: Buffer) => {
        this.receivedBytes += chunk.length;
        heartbeats.afterChunk();
      });
    });
  }

  /** The answer to this node's hello, or what is wrong with it. */
  #shakeHands(data: RawData): PeerHello | string {
    const hello = decoded(data, decodePeerHello);
    if (typeof hello === 'string') return hello;
    const problem = mismatch(hello, this.#options);
    if (problem !== undefined) return problem;
    if (hello.nodeId !== this.#peer) {
      return `node ${hello.nodeId} listens at the address of ${this.#peer}; check --peers, and the id (--id, LOGLOG_ID) of each node`;
    }
    this.#redialMs = redialMsMin;
    this.#reported = '';
    const fields = { peer: this.#peer, address: this.#dialled, protocol: peerVersions.max };
    this.#options.logger.info(fields, 'connected to a peer');
    if (this.#options.path === undefined) this.#options.onReached?.(this.#peer, this.#dialled);
    const { clientAddress, incarnation, process, startTerm, term, durableOffset } = hello;
    this.#process = process;
    if (clientAddress !== '') this.#handlers.onAddress(this.#peer, clientAddress);
    const committed = hello.committed && { committed: hello.committed };
    const state = { incarnation, process, startTerm, term, durableOffset, ...committed };
    this.#handlers.onHandshake(this.#peer, state);
    return hello;
  }

  /** Undefined, or what is wrong with the message. */
  #receive(incarnation: number, data: RawData, heartbeats: ImpliedHeartbeats): string | undefined {
    const message: PeerMessage | string = decoded(data, decodePeerMessage);
    if (typeof message === 'string') return message;
    heartbeats.onMessage(message);
    this.#handlers.onMessage(this.#peer, incarnation, message);
    return undefined;
  }

  /**
   * Each problem is logged once. A peer that is not up yet is normal while a cluster starts, so a
   * short absence is no warning.
   */
  #report({ type, reason }: Problem): void {
    const { clock, logger } = this.#options;
    const fields = { peer: this.#peer, address: this.#dialled, reason };
    const isWaiting =
      type === 'absence' && clock.monotonicMs() - this.#absentSinceMs < absenceMsMax;
    const message = isWaiting ? 'waiting for a peer' : 'no connection to a peer';
    const reported = type === 'absence' ? message : reason;
    const level = isWaiting ? 'info' : 'warn';
    logger[reported === this.#reported ? 'debug' : level](fields, message);
    this.#reported = reported;
  }

  /** A little later each time, and at random, so that nodes do not dial in step. */
  #redialLater(wasConnected: boolean): void {
    const { clock, random, otherAddresses } = this.#options;
    const other = otherAddresses?.get(this.#peer) ?? this.address;
    if (!wasConnected) this.#dialled = this.#dialled === this.address ? other : this.address;
    const delayMs = this.#redialMs * (0.5 + random.fraction() / 2);
    this.#redialMs = Math.min(Math.max(2 * this.#redialMs, redialMsMin), redialMsMax);
    this.#redialTimer = clock.after(delayMs, () => this.#dial());
  }
}

/**
 * Whether a machine answered that nobody listens there. A host name may have several addresses; if
 * one of them was silent, the peer may run behind it.
 */
function isRefusal(error: Error): boolean {
  const errors: readonly unknown[] = error instanceof AggregateError ? error.errors : [error];
  return errors.every(
    (one) => one instanceof Error && 'code' in one && one.code === 'ECONNREFUSED',
  );
}

/** What the operating system says has a code such as ECONNRESET. */
function isOfCertificate(error: Error): boolean {
  return !('code' in error) || !/^E[A-Z]+$/.test(String(error.code));
}
