/**
 * One Socket.IO server as a member of the cluster. All of its namespaces share one reader and one outbox, and it answers
 * for namespaces that it does not have, so dynamic namespaces cost nothing in the stream.
 */
import { internal } from '../../client/internal.js';
import { Scope, untilAborted } from '../../common/call-scope.js';
import { beginCall, endCall, keepingAlive } from '../../common/keep-alive.js';
import { LogLogError } from '../../proto/errors.js';
import type { Streams } from '../streams.js';
import type { Context } from './context.js';
import { History } from './history.js';
import { Members } from './members.js';
import type { Command, Envelope, Request } from './messages.js';
import { Outbox } from './outbox.js';
import type { Received } from './reader.js';
import { Reader } from './reader.js';
import type { Respond } from './requests.js';
import { Requests } from './requests.js';
import { SessionTable } from './session-table.js';
import { SessionWriter } from './session-writer.js';
import { Warnings } from './warnings.js';

const startMsMax = 60_000;

/** How long closing waits for each append of the queued messages. */
const flushMsMax = 1000;

/** The adapter of one namespace. */
export interface Endpoint {
  carryOut(command: Command & Envelope): void;
  answer(request: Request, respond: Respond): void;
  /** Closes the connections of its clients, which then reconnect. */
  dropClients(): void;
}

export class Instance {
  readonly context: Context;
  readonly outbox: Outbox;
  readonly reader: Reader;
  readonly members: Members;
  readonly requests: Requests;
  readonly history = new History();
  readonly sessions: SessionTable;
  readonly sessionWriter: SessionWriter;
  readonly #endpoints = new Map<string, Endpoint>();
  readonly #scope: Scope;
  readonly #receiving: Scope;
  #left: Promise<void> | undefined;

  constructor(streams: Streams, path: string) {
    const { clock, random, logger, closing, workers } = streams[internal].service();
    this.#receiving = new Scope(clock, 'the Socket.IO adapter', {}, closing);
    const detached = this.#receiving.signal;
    this.#scope = new Scope(clock, 'the Socket.IO adapter', {}, detached);
    const id = random.bytes(8).toString('hex');
    const warnings = new Warnings(logger, clock);
    this.context = {
      streams,
      path,
      id,
      clock,
      random,
      warnings,
      leaving: this.#scope.signal,
      detached,
    };
    this.outbox = new Outbox(this.context, closing);
    this.reader = new Reader(this.context, {
      onLoad: (registered) => {
        this.members.reset(registered);
        this.#onGap();
      },
      onGap: () => this.#onGap(),
      onResume: () => {
        this.#dropClients();
        void this.members.rejoin();
      },
      onMessage: (received) => this.#onMessage(received),
    });
    this.members = new Members(this.context, this.outbox, this.reader);
    this.requests = new Requests(this.context, this.outbox);
    this.sessions = new SessionTable(clock);
    this.sessionWriter = new SessionWriter(this.context, this.outbox);
    workers.add(this);
  }

  /** Resolves when the other instances include this one in their requests. */
  async start(): Promise<void> {
    const { clock, leaving } = this.context;
    const scope = new Scope(clock, 'createAdapter', { timeoutMs: startMsMax }, leaving);
    beginCall();
    try {
      await untilAborted(this.reader.load(), scope.signal);
      void this.reader.follow();
      await untilAborted(this.members.join(), scope.signal);
      await this.synchronize(scope.signal);
    } catch (error) {
      await this.#leave();
      throw error;
    } finally {
      endCall();
      scope.end();
    }
  }

  /** Resolves when this instance has read its own messages, and all that others stored before the call. */
  async synchronize(signal: AbortSignal): Promise<void> {
    await untilAborted(this.outbox.stored(), signal);
    await this.reader.caughtUp(signal);
  }

  attach(nsp: string, endpoint: Endpoint): void {
    this.#endpoints.set(nsp, endpoint);
  }

  /** The main namespace is closed only with its server. */
  async detach(nsp: string, endpoint: Endpoint): Promise<void> {
    if (this.#endpoints.get(nsp) === endpoint) this.#endpoints.delete(nsp);
    if (this.#endpoints.size === 0) await this.#leave();
  }

  /** The streams call this on SIGTERM and again when they close, so what is emitted in between is stored too. */
  async close(): Promise<void> {
    const { clock } = this.context;
    if (this.#left === undefined) {
      this.sessionWriter.suspendAll();
      this.#scope.abort(new LogLogError('CLOSED', 'the Socket.IO adapter is closed'));
      this.#left = this.members.leave();
    }
    for (const step of [...this.outbox.pendingAppends(), this.#left]) {
      const scope = new Scope(clock, 'closing', { timeoutMs: flushMsMax });
      try {
        await keepingAlive(untilAborted(step, scope.signal));
      } catch {
        // The outbox reports the messages that it cannot store.
        return;
      } finally {
        scope.end();
      }
    }
  }

  async #leave(): Promise<void> {
    const closing = this.close();
    this.#receiving.abort(new LogLogError('CLOSED', 'the Socket.IO adapter is closed'));
    await closing;
    this.context.streams[internal].service().workers.delete(this);
  }

  /** A missed record may have ended a session. */
  #onGap(): void {
    this.history.clear();
    this.sessions.clear();
  }

  #dropClients(): void {
    for (const endpoint of this.#endpoints.values()) endpoint.dropClients();
  }

  #onOverflow(instance: string): void {
    const problem = `the send queue of instance ${instance} was full; see its log`;
    this.context.warnings.missed(new LogLogError('RESOURCE_EXHAUSTED', problem));
    this.#dropClients();
  }

  #onMessage(received: Received): void {
    const { message, frame, position, isLive } = received;
    const isOwn = message.from === this.context.id;
    if (message.type === 'gap') this.history.clear();
    this.history.advance(position);
    if (isOwn) this.history.confirm(message.seq);
    else if (isLive) this.members.onLiveMessage(frame.length);
    this.members.heardFrom(message.from);
    switch (message.type) {
      case 'hello':
        return this.#onHello(received);
      case 'present':
        return this.members.add(message.from);
      case 'gone':
        return this.#onGone(message.instance, isLive);
      case 'gap':
        if (isLive && !isOwn && message.reconnect === true) this.#onOverflow(message.from);
        return;
      case 'reply':
        return this.requests.onReply(message);
      case 'session':
        this.sessions.put(message, frame);
        return this.sessionWriter.onRecord(message);
      case 'broadcast':
      case 'join':
      case 'leave':
      case 'disconnect':
      case 'serverSideEmit':
        if (message.type === 'broadcast' && message.recoverable === true)
          this.history.add(message, frame, position);
        if (isLive && !isOwn) this.#endpoints.get(message.nsp)?.carryOut(message);
        return;
      case 'broadcastWithAck':
      case 'fetchSockets':
      case 'serverSideEmitWithAck':
      case 'releaseSession':
        return this.#onRequest(message, isLive);
      default:
        return;
    }
  }

  #onHello({ message: { from }, isLive }: Received): void {
    this.members.add(from);
    if (!isLive || this.context.leaving.aborted) return;
    this.sessionWriter.rewrite();
    if (from === this.context.id) this.members.expectAnswers();
    else this.outbox.sendControl({ type: 'present' });
  }

  #onGone(instance: string, isLive: boolean): void {
    this.members.remove(instance);
    this.sessions.onGone(instance);
    this.requests.onGone(instance);
    if (isLive && instance === this.context.id) void this.members.rejoin();
  }

  #onRequest(request: Request & Envelope, isLive: boolean): void {
    if (request.from === this.context.id) {
      this.members.expectAnswers();
      this.requests.onStored(request.seq, this.members.others);
    } else if (isLive && !this.context.leaving.aborted) {
      const respond = this.requests.responderTo(request);
      const endpoint = this.#endpoints.get(request.nsp);
      if (endpoint === undefined) respond([], true);
      else endpoint.answer(request, respond);
    }
  }
}
