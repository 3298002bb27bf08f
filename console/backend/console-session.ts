/**
 * The connection of one page. Queries read with the identity of the node, so the permissions of the caller are checked
 * here: when a query opens, before each result is sent, and on every heartbeat until the page cancels the query.
 */
import type { IncomingMessage } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { WebSocket } from 'ws';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { Access, Principal } from '../../server/index.js';
import type { Failure, ToPage, ToServer, Welcome } from './console-messages.js';
import { heartbeatMs } from './console-messages.js';
import type { OpenQuery, Query } from './console-queries.js';
import { overdue } from './console-queries.js';

/** Authenticated pages. The rest of the port's connections remain for probes. */
export const sessionsMax = 32;
export const queriesMax = 8;
const helloMsMax = 5000;
const silenceMsMax = 30_000;

/** A page that requests each result after reading the previous one stays far below this. */
const unsentBytesMax = 4 * 2 ** 20;

const missingCodes: ReadonlySet<string> = new Set([
  'UNKNOWN_LOG',
  'STREAM_NOT_FOUND',
  'OFFSET_BEYOND_END',
]);

export interface SessionParts {
  readonly access: Access;
  readonly welcome: Welcome;
  readonly queries: OpenQuery;
  readonly sessions: Set<ConsoleSession>;
}

interface Running {
  readonly query: Query;
  readonly cancellation: AbortController;
  /** The page is ready for another result. */
  onNext?: () => void;
}

export class ConsoleSession {
  readonly #socket: WebSocket;
  readonly #request: IncomingMessage;
  readonly #parts: SessionParts;
  readonly #running = new Map<number, Running>();
  readonly #timer = setInterval(() => this.#heartbeat(), heartbeatMs);
  #principal: Principal | undefined;
  #hasHello = false;
  #silenceMs = 0;

  constructor(socket: WebSocket, request: IncomingMessage, parts: SessionParts) {
    this.#socket = socket;
    this.#request = request;
    this.#parts = parts;
    socket.on('message', (data: Buffer) => {
      if (this.#isOpen) this.#receive(data).catch((error: unknown) => this.#refuse(error));
    });
    socket.on('error', () => socket.terminate());
    socket.on('close', () => this.#end());
  }

  get #isOpen(): boolean {
    return this.#socket.readyState === this.#socket.OPEN;
  }

  async #receive(data: Buffer): Promise<void> {
    const message = parseMessage(data);
    if (message.type === 'hello' && !this.#hasHello) return this.#authenticate(message.token);
    const principal = this.#principal;
    if (principal === undefined || message.type === 'hello') throw invalidMessage();
    const { id } = message;
    if (message.type === 'next') return this.#running.get(id)?.onNext?.();
    this.#cancel(id);
    if (message.type !== 'open') return;
    if (this.#running.size >= queriesMax) throw exhausted('queries on this connection', queriesMax);
    const cancellation = new AbortController();
    try {
      const running = { query: this.#parts.queries(message, principal), cancellation };
      this.#running.set(id, running);
      await this.#run(id, running);
    } catch (error) {
      if (!cancellation.signal.aborted) this.#fail(id, error);
    }
  }

  async #authenticate(token: string | undefined): Promise<void> {
    this.#hasHello = true;
    const { access, sessions, welcome } = this.#parts;
    const { socket, headers } = this.#request;
    // A browser cannot add the header to a WebSocket, but an authenticating proxy can.
    const authorization = token === undefined ? headers.authorization : `Bearer ${token}`;
    const principal = await access.identify({ socket, authorization });
    if (!this.#isOpen) return;
    const { rules } = principal.authenticate('use the console');
    if (sessions.size >= sessionsMax) throw exhausted('console pages on this node', sessionsMax);
    sessions.add(this);
    this.#principal = principal;
    this.#socket.on('pong', () => (this.#silenceMs = 0));
    const client = access.authenticates ? rules.name : undefined;
    // An address without a prefix selects the first one, so the empty prefix must precede the others.
    const streamPrefixes = rules.streams?.map((pattern) => pattern.replace(/\*$/, '')).toSorted();
    this.#send({ type: 'welcome', welcome: { ...welcome, client, streamPrefixes } });
  }

  async #run(id: number, running: Running): Promise<void> {
    const { query } = running;
    const { signal } = running.cancellation;
    const opened = query.authorize();
    const release = query.isReader ? opened.usage.openStream(opened.rules) : undefined;
    if (release !== undefined) signal.addEventListener('abort', release);
    for await (const result of query.results(signal)) {
      if (result === overdue) {
        signal.throwIfAborted();
        this.#send({ type: 'overdue', id });
        continue;
      }
      const { waitMs } = query.authorize().usage;
      if (query.isMetered && waitMs > 0) await sleep(waitMs, undefined, { signal });
      signal.throwIfAborted();
      const { usage, rules } = query.authorize();
      const bytes =
        this.#send({ type: 'result', id, result }) + (query.scannedBytes?.(result) ?? 0);
      if (query.isMetered) usage.transferred(bytes, rules.limits);
      await new Promise<void>((resolve) => (running.onNext = resolve));
      signal.throwIfAborted();
    }
    // The page keeps a finished query open for as long as it shows the result.
    release?.();
  }

  #heartbeat(): void {
    this.#silenceMs += heartbeatMs;
    if (this.#silenceMs > (this.#principal ? silenceMsMax : helloMsMax))
      return this.#socket.terminate();
    try {
      this.#principal?.authenticate('use the console');
    } catch (error) {
      return this.#refuse(error);
    }
    for (const [id, { query }] of this.#running) {
      try {
        query.authorize();
      } catch (error) {
        this.#fail(id, error);
      }
    }
    this.#socket.ping();
    this.#send({ type: 'heartbeat' });
  }

  /** Returns the size of the message. */
  #send(message: ToPage): number {
    const text = JSON.stringify(message);
    if (this.#socket.bufferedAmount > unsentBytesMax) this.#socket.terminate();
    else this.#socket.send(text);
    return text.length;
  }

  #fail(id: number, error: unknown): void {
    this.#cancel(id);
    this.#send({ type: 'failed', id, failure: failureOf(error) });
  }

  #cancel(id: number): void {
    const running = this.#running.get(id);
    this.#running.delete(id);
    running?.cancellation.abort();
    running?.onNext?.();
  }

  #refuse(error: unknown): void {
    this.#send({ type: 'refused', failure: failureOf(error) });
    this.#socket.close();
    this.#end();
  }

  #end(): void {
    clearInterval(this.#timer);
    this.#parts.sessions.delete(this);
    for (const id of this.#running.keys()) this.#cancel(id);
  }
}

function parseMessage(data: Buffer): ToServer {
  try {
    const message = JSON.parse(data.toString()) as ToServer;
    const isValid =
      message.type === 'hello'
        ? message.token === undefined || typeof message.token === 'string'
        : ['open', 'next', 'cancel'].includes(message.type) && Number.isSafeInteger(message.id);
    if (isValid) return message;
  } catch {
    // The error of the parser quotes its input, which may contain a token.
  }
  throw invalidMessage();
}

function invalidMessage(): LogLogError {
  return new LogLogError('INVALID_ARGUMENT', 'invalid console message; reload the page');
}

function exhausted(what: string, limit: number): LogLogError {
  return new LogLogError(
    'RESOURCE_EXHAUSTED',
    `the limit of ${limit} ${what} is reached; close one`,
    { limit },
  );
}

function failureOf(error: unknown): Failure {
  const { code, message, retry } = asLogLogError(error);
  const isMissing = missingCodes.has(code);
  return { code, message, isMissing, isTemporary: retry !== 'no' && !isMissing };
}
