/**
 * The connection to one address. It owns its sessions, from resolving the name to knowing which node answers.
 *
 * | State     | New calls    | Ends                                                                               |
 * | --------- | ------------ | ---------------------------------------------------------------------------------- |
 * | `idle`    | begin a race | with the next call                                                                 |
 * | `opening` | wait         | when a dial wins, all have failed, or no call has waited for `attemptMs`           |
 * | `failed`  | fail at once | after `checkMs`, for which status requests wait                                    |
 * | `ready`   | are sent     | with its session, after `stallMsMax` of silence, or after `unusedMsMax`            |
 * | `silent`  | wait         | when the session answers, a dial beside it wins, or after `silenceMsMax`           |
 * | `closed`  | fail at once | never                                                                              |
 *
 * A race also runs beside a ready session whose replies raise a doubt. A connection never repeats a call that it has
 * sent: that is left to the callers, which know how to do it exactly once. One timer drives everything.
 */
import type { Clock, Timer } from '../../common/clock.js';
import { asLogLogError, assert, LogLogError } from '../../proto/errors.js';
import { unreachable } from '../../proto/grpc.js';
import type { NodeApi, RequestOf } from '../../proto/methods.js';
import { forwardUnary } from '../../proto/methods.js';
import type { UploadHandlers, UploadStream } from '../../proto/service.js';
import type { NodeStatus } from '../../proto/node-status.js';
import { statusDigest } from '../../proto/status-digest.js';
import {
  attemptMs,
  checkMs,
  silenceMsMax,
  slowCheckMs,
  stallMsMax,
  unreachableMs,
  unusedMsMax,
} from '../timing.js';
import type { Connection } from '../transport/transport.js';
import type { Winner } from './dial-race.js';
import { DialRace } from './dial-race.js';
import { doubtIn, isSameNode } from './doubts.js';
import type { Start } from './held-calls.js';
import { HeldCalls } from './held-calls.js';
import type { Dialler } from './network.js';
import { WatchedSession } from './watched-session.js';

type State =
  | { readonly name: 'idle' | 'opening' }
  | { readonly name: 'failed' | 'closed'; readonly error: LogLogError }
  | { readonly name: 'ready' | 'silent'; readonly watched: WatchedSession };

const transitions: Readonly<Record<State['name'], readonly State['name'][]>> = {
  idle: ['opening', 'closed'],
  opening: ['ready', 'failed', 'idle', 'closed'],
  failed: ['idle', 'closed'],
  ready: ['ready', 'silent', 'idle', 'closed'],
  silent: ['ready', 'idle', 'closed'],
  closed: [],
};

export interface ConnectionParts {
  readonly dialler: Dialler;
  readonly clock: Clock;
  /** Timers that do not keep the process alive. */
  readonly backgroundTimers: Pick<Clock, 'after'>;
}

export class NodeConnection implements Connection {
  readonly service: NodeApi;
  readonly #address: string;
  readonly #parts: ConnectionParts;
  readonly #held = new HeldCalls();
  /** Former sessions that are finishing their calls. */
  readonly #draining = new Set<WatchedSession>();
  #state: State = { name: 'idle' };
  #race: DialRace | undefined;
  #timer: Timer | undefined;
  /** The delay of the pending timer; infinite without one. */
  #tickMs = Infinity;
  /** The time since a call was made or awaited. */
  #unusedMs = 0;
  /** Replaces `stallMsMax` for a session that may hide an upload. It doubles with each such session. */
  #uploadStallMsMax = stallMsMax;
  #lastEndpoints: readonly string[] = [];
  #expectedNode: string | undefined;
  #doubtedMs = -Infinity;
  /** The transferred bytes of sessions that were destroyed. */
  #formerBytes = 0;

  constructor(address: string, parts: ConnectionParts) {
    this.#address = address;
    this.#parts = parts;
    this.service = {
      ...forwardUnary((name, request, signal) =>
        this.#unary((watched) => watched.call(name, request, signal), signal),
      ),
      status: (request, signal) => this.#status(request, signal),
      write: (hello, handlers) => this.#upload((api, own) => api.write(hello, own), handlers),
      stage: (hello, handlers) => this.#upload((api, own) => api.stage(hello, own), handlers),
      tail: (request, handlers) =>
        this.#start(
          (watched) => watched.tail(request, handlers),
          (held, start) => held.tail(start, handlers),
        ),
    };
  }

  transferredBytes(): number {
    let bytes = this.#formerBytes + (this.#current?.session.transferredBytes() ?? 0);
    for (const { session } of this.#draining) bytes += session.transferredBytes();
    return bytes;
  }

  async confirms(status: NodeStatus, signal: AbortSignal): Promise<boolean> {
    const [state, digest] = [this.#state, statusDigest(status)];
    if (state.name !== 'ready') return false;
    if (state.watched.announcedDigest() !== digest) return false;
    if (doubtIn(status, this.#address, this.#expectedNode) !== undefined) return false;
    this.#noteUse();
    return (await state.watched.ping(signal)) && state.watched.announcedDigest() === digest;
  }

  close(): void {
    if (this.#state.name === 'closed') return;
    const error = unreachable('the connection was closed');
    this.#enter({ name: 'closed', error });
    this.#held.failAll(error);
  }

  get #nowMs(): number {
    return this.#parts.clock.monotonicMs();
  }

  get #current(): WatchedSession | undefined {
    return 'watched' in this.#state ? this.#state.watched : undefined;
  }

  /** Starts a call now, or passes it to `hold`. With `awaitsDial`, it waits for the next dial instead of failing at once. */
  #start<Call>(
    start: Start<Call>,
    hold: (held: HeldCalls, start: Start<Call>) => Call,
    awaitsDial = false,
  ): Call {
    const state = this.#state;
    if (state.name === 'closed' || (state.name === 'failed' && !awaitsDial)) {
      const refused = new HeldCalls();
      const call = hold(refused, start);
      refused.failAll(state.error);
      return call;
    }
    this.#noteUse();
    if (state.name === 'ready') return start(state.watched);
    const call = hold(this.#held, start);
    if (state.name !== 'failed') this.#dial();
    return call;
  }

  #unary<Reply>(
    send: Start<Promise<Reply>>,
    signal: AbortSignal,
    awaitsDial = false,
  ): Promise<Reply> {
    return this.#start(send, (held, start) => held.unary(start, signal), awaitsDial);
  }

  #upload<Message, Reply>(
    open: (service: NodeApi, handlers: UploadHandlers<Reply>) => UploadStream<Message>,
    handlers: UploadHandlers<Reply>,
  ): UploadStream<Message> {
    return this.#start(
      (watched) =>
        watched.upload((own) => open(watched.session.service, own), handlers, this.#noteUse),
      (held, start) => held.upload(start, handlers),
    );
  }

  #status(request: RequestOf<'status'>, signal: AbortSignal): Promise<NodeStatus> {
    const before = this.#current;
    const send: Start<Promise<NodeStatus>> = async (watched) => {
      // A request that has waited for this session shares the reply that identified the node, unless it tests the path.
      const { firstReply } = watched;
      const isSameLog =
        request.clusterId === undefined ||
        (!(firstReply instanceof LogLogError) && request.clusterId === firstReply.clusterId);
      const reply =
        watched !== before && isSameLog && request.padding === undefined
          ? firstReply
          : await watched.call('status', request, signal).catch(asLogLogError);
      if (!signal.aborted) this.#verify(watched, reply);
      if (reply instanceof LogLogError) throw reply;
      return reply;
    };
    // A status must not report a node as unreachable because of a dial that preceded the request.
    return this.#unary(send, signal, true);
  }

  /** Ends the race, and lets the previous session drain. */
  #enter(state: State): void {
    const [from, previous] = [this.#state.name, this.#current];
    assert(
      transitions[from].includes(state.name),
      `a connection goes from ${from} to ${state.name}`,
    );
    this.#state = state;
    this.#race?.cancel();
    this.#race = undefined;
    if (previous !== undefined && previous !== this.#current) {
      this.#draining.add(previous);
      previous.session.owner = { service: this.service, onEnd: () => undefined };
      previous.session.close();
    }
    const hasSessions = this.#current !== undefined || this.#draining.size > 0;
    if (state.name === 'failed') this.#schedule(checkMs);
    else this.#schedule(hasSessions ? slowCheckMs : Infinity);
    if (state.name === 'ready') this.#held.startAll(state.watched);
    else if (state.name === 'idle' && !this.#held.isEmpty) this.#dial();
  }

  /** Begins a race for the first session, or for the successor of a silent one. */
  #dial(): void {
    if (this.#race !== undefined) return;
    if (this.#state.name !== 'silent') this.#enter({ name: 'opening' });
    this.#race = new DialRace(this.#parts.dialler, {
      lastEndpoints: () => this.#lastEndpoints,
      onResolved: (endpoints) => (this.#lastEndpoints = endpoints),
      onWon: (winner) => this.#onWon(winner),
      onFailed: (error) => {
        this.#race = undefined;
        if (this.#state.name === 'opening') this.#enter({ name: 'failed', error });
        this.#held.failAll(error);
      },
    });
    if (this.#tickMs > checkMs) this.#schedule(checkMs);
  }

  #onWon(winner: Winner): void {
    const silent = this.#current;
    if (silent === undefined) return this.#adopt(winner);
    silent.tick(0);
    if (silent.silentMs === 0) {
      winner.session.close();
      return this.#enter({ name: 'ready', watched: silent });
    }
    this.#uploadStallMsMax = silent.mayHideUpload(this.#nowMs)
      ? Math.min(2 * this.#uploadStallMsMax, silenceMsMax)
      : stallMsMax;
    this.#adopt(winner);
    this.#destroy(silent);
  }

  /** Dials beside a ready session if this reply gives a reason, at most once per `attemptMs`. */
  #verify(watched: WatchedSession, reply: NodeStatus | LogLogError): void {
    const nowMs = this.#nowMs;
    if (this.#state.name !== 'ready' || watched !== this.#current) return;
    if (this.#race !== undefined || nowMs - this.#doubtedMs < attemptMs) return;
    const doubt = doubtIn(reply, this.#address, this.#expectedNode);
    if (doubt === undefined) return;
    this.#doubtedMs = nowMs;
    this.#race = new DialRace(this.#parts.dialler, {
      lastEndpoints: () => [],
      onResolved: (endpoints) => {
        this.#lastEndpoints = endpoints;
        return doubt === 'outdated' && endpoints.includes(watched.endpoint) ? [] : endpoints;
      },
      onWon: (winner) => {
        this.#race = undefined;
        if (winner.reply instanceof LogLogError) return winner.session.close();
        if (doubt === 'misdirected' && isSameNode(winner.reply, watched.firstReply))
          return winner.session.close();
        this.#expectedNode = winner.reply.nodeId;
        this.#adopt(winner);
      },
      onFailed: () => (this.#race = undefined),
    });
    this.#schedule(checkMs);
  }

  #adopt(winner: Winner): void {
    const { session, reply } = winner;
    if (!(reply instanceof LogLogError)) this.#expectedNode ??= reply.nodeId;
    session.owner = { service: this.service, onEnd: () => this.#enter({ name: 'idle' }) };
    this.#enter({ name: 'ready', watched: new WatchedSession(winner, this.#nowMs) });
  }

  #destroy(former: WatchedSession): void {
    this.#draining.delete(former);
    this.#formerBytes += former.session.transferredBytes();
    former.session.destroy(unreachable(`the connection was silent for ${former.silentMs} ms`));
  }

  readonly #noteUse = (): void => {
    this.#unusedMs = 0;
    if (this.#tickMs > slowCheckMs) this.#schedule(slowCheckMs);
  };

  /** Only dialling keeps the process alive. A session does so itself while it has calls. */
  #schedule(tickMs: number): void {
    const timers = tickMs === checkMs ? this.#parts.clock : this.#parts.backgroundTimers;
    this.#timer?.cancel();
    this.#timer = tickMs === Infinity ? undefined : timers.after(tickMs, this.#tick);
    this.#tickMs = tickMs;
  }

  /** A field, because a background timer holds its callback weakly. */
  readonly #tick = (): void => {
    const [elapsedMs, current] = [this.#tickMs, this.#current];
    const isAwaited = !this.#held.isEmpty || current?.isAwaited === true;
    this.#unusedMs = isAwaited ? 0 : this.#unusedMs + elapsedMs;
    if (this.#state.name === 'failed') this.#enter({ name: 'idle' });
    else this.#tickRace();
    const isWatching = current?.tick(elapsedMs) === true;
    for (const former of this.#draining) former.tick(elapsedMs);
    if (current !== undefined) this.#judge(current);
    for (const former of this.#draining)
      if (!former.hasCalls || this.#isSilent(former)) this.#destroy(former);
    if (this.#race !== undefined) this.#schedule(checkMs);
    else if (isWatching || isAwaited || this.#draining.size > 0) this.#schedule(slowCheckMs);
    else this.#schedule(this.#current === undefined ? Infinity : unusedMsMax);
  };

  #tickRace(): void {
    if (this.#unusedMs <= attemptMs) return this.#race?.tick(this.#state.name !== 'ready');
    this.#race?.cancel();
    this.#race = undefined;
    if (this.#state.name === 'opening') this.#enter({ name: 'idle' });
  }

  #isSilent(watched: WatchedSession): boolean {
    if (watched.isSuspect) return watched.silentMs >= unreachableMs;
    return (
      watched.silentMs >= (watched.mayHideUpload(this.#nowMs) ? this.#uploadStallMsMax : stallMsMax)
    );
  }

  #judge(watched: WatchedSession): void {
    const isUnused = this.#unusedMs >= unusedMsMax && !watched.hasCalls;
    if (isUnused || watched.silentMs >= silenceMsMax) return this.#enter({ name: 'idle' });
    const name = this.#isSilent(watched) ? 'silent' : 'ready';
    watched.isSuspect ||= name === 'silent';
    if (name !== this.#state.name) this.#enter({ name, watched });
    if (name === 'silent' && this.#unusedMs <= attemptMs) this.#dial();
  }
}
