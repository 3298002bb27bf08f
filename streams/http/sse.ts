/**
 * Live reading with Server-Sent Events. A reader has a position and no queue: a slow one is skipped, and resumes
 * from its position later.
 */
import type { Timer } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import { Rejected } from '../state/rejected.js';
import type { Follower } from '../service/followers.js';
import { isText } from '../service/live-page.js';
import type { CatchUp, ResolvedOffset, StreamPage } from '../service/read-operations.js';
import { isJson } from '../state/stream-record.js';
import { nextPage, piecesOf, rangeOf } from './catch-up-body.js';
import { DataEncoder, dataFields } from './data-events.js';
import { onServerClosing } from './closing-servers.js';
import type { HttpContext, Permission, StreamAccess } from './http-context.js';
import { demand } from './http-context.js';
import type { Transfer } from './http-memory.js';
import type { Answer, Headers, Responder } from './responses.js';
import { closeConnection, isAbandoned, nextCursor, writeHead } from './responses.js';

/** An event is longer only if a single append is. A slow reader keeps one in memory, or a piece of a longer one. */
const eventBytesMax = 64 * 2 ** 10;

/** The client reconnects after this time, which lets caches collapse its connection with those of new clients. */
const connectionMsMax = 60_000;

/** After that time, an event may still be completed, unless the client takes none of it for this long. */
const stalledMs = 30_000;

/** Live connections are reauthorized at this interval. */
const checkIntervalMs = 4000;

/** Proxies drop connections that are silent for a minute. */
const checksPerComment = 4;

/** How long an `EventSource` waits before it reconnects, in milliseconds. */
const retryField = 'retry:1000\n';

/** Ends the id of the event that reports a closed stream. A client that returns this id has received everything. */
export const finalIdSuffix = ':closed';

/** `no-transform` keeps compression middleware from buffering events, and `X-Accel-Buffering` does so for nginx. */
const sseHeaders: Headers = {
  'content-type': 'text/event-stream',
  'cache-control': 'private, no-cache, no-transform',
  'x-accel-buffering': 'no',
  vary: 'Authorization, Cookie, Last-Event-ID',
};

const publicHeaders: Headers = { 'cache-control': 'public, no-cache, no-transform' };

/** Replaces a temporary error for a reconnecting `EventSource`, which gives up after any status other than 200. */
export const reconnectLater: Answer = { status: 200, headers: sseHeaders, body: retryField };

/** Readers at the same position share a page, and those with the same cursor also its events. */
const eventsByCursor = new WeakMap<StreamPage, Map<string, Buffer>>();

export class SseReader {
  readonly #context: HttpContext;
  readonly #response: Responder;
  readonly #access: StreamAccess;
  readonly #cursor: string;
  /** Undefined once the reader has stopped. */
  #follower: Follower | undefined;
  /** The end of the last page. */
  #place: ResolvedOffset;
  /** The memory of the last write, until the client has taken it. */
  #unsent: Transfer | undefined;
  /** The rest of an event that is sent in pieces. */
  #rest: AsyncGenerator<string, void> | undefined;
  /** Whether the last control event reported that the reader is up to date. */
  #isUpToDate = false;
  #hasBegun = false;
  /** Whether a shared cache may pass the response on to other clients. */
  #isPublic = false;
  /** The response ends after `#rest`. */
  #isLastEvent = false;
  #nextCheck: Timer | null = null;
  #checks = 0;
  #lifetime: Timer | undefined;
  /** When a write last found the connection full. */
  #blockedMs = -Infinity;

  constructor(
    context: HttpContext,
    response: Responder,
    access: StreamAccess,
    cursor: string | null,
    place: ResolvedOffset,
  ) {
    this.#place = place;
    this.#context = context;
    this.#response = response;
    this.#access = access;
    this.#cursor = nextCursor(context.service.clock, context.service.random, cursor);
  }

  start(permission: Permission, headers: Headers): void {
    this.#isPublic = permission === 'public';
    const place = this.#place;
    // The client may have left during `authorize`, and then no `close` event follows.
    if (isAbandoned(this.#response)) return;
    const { clock, followers } = this.#context.service;
    this.#follower = followers.open(this.#access.path, place, eventBytesMax, () =>
      this.#disconnect(),
    );
    const isBinary = !isText(place.stream) && !isJson(place.stream.contentType);
    writeHead(this.#response, 200, {
      ...sseHeaders,
      ...(this.#isPublic && publicHeaders),
      ...headers,
      ...closeConnection(this.#response.req),
      ...(isBinary && { 'stream-sse-data-encoding': 'base64' }),
    });
    this.#lifetime = clock.after(connectionMsMax, () => this.#expire());
    onServerClosing(clock, this.#response, () => this.#disconnect());
    this.#response.once('close', () => {
      this.#stop();
      this.#releaseUnsent();
      this.#lifetime?.cancel();
    });
    // A fast client drains within the same turn, and would otherwise hold the event loop until it has caught up.
    this.#response.on('drain', () =>
      clock.soon(() => {
        if (this.#unsent === undefined) return;
        this.#releaseUnsent();
        this.#advance();
      }),
    );
    this.#checkLater();
    this.#advance();
  }

  get #isSending(): boolean {
    return this.#unsent !== undefined || this.#rest !== undefined;
  }

  #advance(): void {
    const follower = this.#follower;
    if (follower === undefined) return;
    const sent = this.#rest === undefined ? this.#sendPage(follower) : this.#sendPiece(this.#rest);
    sent.catch((error: unknown) => {
      const isClosed = error instanceof LogLogError && error.code === 'CLOSED';
      if (!(error instanceof Rejected) && !isClosed)
        this.#context.logger?.warn({ reason: String(error) }, 'stream request failed');
      // The client reconnects at its last position, and learns the reason from the status of that request.
      this.#end();
    });
  }

  async #sendPage(follower: Follower): Promise<void> {
    const { memory } = this.#context;
    const page = await nextPage(memory, follower, this.#isUpToDate ? 'wait' : 'now', this.#place);
    if (page === undefined || this.#follower === undefined) return;
    const range = rangeOf(memory, page);
    const isOver = page.stream.isClosed && page.position === page.stream.tail;
    const isNews = page.bytes.length > 0 || !this.#isUpToDate || isOver;
    const isFirst = !this.#hasBegun;
    this.#place = { stream: page.stream, position: page.position, offset: page.offset };
    this.#isUpToDate = page.isUpToDate;
    this.#hasBegun = true;
    if (range.bytes.length < range.position - range.from) {
      this.#isLastEvent = isOver;
      const control = this.#controlAfterData(page, isOver, isFirst);
      this.#rest = this.#eventPieces(range, new DataEncoder(page), control);
      return this.#advance();
    }
    if (isNews) this.#write(this.#eventsOf(page, isOver, isFirst));
    if (isOver) this.#end();
    // node:http sends the events of all readers after this turn's promises, and asking for the next page would delay that.
    else if (this.#unsent === undefined) this.#context.service.clock.soon(() => this.#advance());
  }

  async #sendPiece(rest: AsyncGenerator<string, void>): Promise<void> {
    const { done, value } = await rest.next();
    if (this.#follower === undefined) return;
    if (done) this.#rest = undefined;
    else this.#write(Buffer.from(value));
    if (done && this.#isLastEvent) this.#end();
    else if (this.#unsent === undefined) this.#advance();
  }

  async *#eventPieces(
    range: CatchUp,
    encoder: DataEncoder,
    control: string,
  ): AsyncGenerator<string, void> {
    yield 'event: data\ndata:';
    for await (const piece of piecesOf(this.#context.service, this.#access.path, range))
      yield encoder.write(piece);
    yield `${encoder.end()}\n${idField(range)}${control}`;
  }

  /** A reader's first events have a field of their own, and are not shared. */
  #eventsOf(page: StreamPage, isOver: boolean, isFirst: boolean): Buffer {
    const known = isFirst ? undefined : eventsByCursor.get(page)?.get(this.#cursor);
    if (known !== undefined) return known;
    const fields = dataFields(page);
    const events = Buffer.from(
      fields === ''
        ? this.#controlEvent(page, isOver, isFirst)
        : `event: data\n${fields}${idField(page)}${this.#controlAfterData(page, isOver, isFirst)}`,
    );
    if (!isFirst)
      eventsByCursor.set(page, (eventsByCursor.get(page) ?? new Map()).set(this.#cursor, events));
    return events;
  }

  /** Given a string, Node.js 24.24 reports backpressure by its bytes but emits `drain` by its characters, so none may come. */
  #write(bytes: Buffer): void {
    if (this.#response.write(bytes)) return;
    this.#blockedMs = this.#context.service.clock.monotonicMs();
    this.#unsent = this.#context.memory.open(bytes.length, () => this.#destroy());
  }

  #releaseUnsent(): void {
    if (this.#unsent !== undefined) this.#context.memory.close(this.#unsent);
    this.#unsent = undefined;
  }

  /** The closing has an event of its own; see `beforeClosing`. */
  #controlAfterData(page: StreamPage, isOver: boolean, isFirst: boolean): string {
    const control = this.#controlEvent(page, false, isFirst);
    return isOver ? control + this.#controlEvent(page, true, false) : control;
  }

  #controlEvent(
    { stream, offset, isUpToDate }: StreamPage,
    isOver: boolean,
    isFirst: boolean,
  ): string {
    const control = JSON.stringify({
      streamNextOffset: offset,
      ...(isOver
        ? { streamClosed: true, streamError: stream.error }
        : { streamCursor: this.#cursor }),
      ...(isUpToDate && { upToDate: true }),
    });
    const id = isOver ? offset + finalIdSuffix : offset;
    return `event: control\ndata:${control}\nid:${id}\n${isFirst ? retryField : ''}\n`;
  }

  #checkLater(): void {
    const { clock } = this.#context.service;
    this.#nextCheck = clock.after(checkIntervalMs, () => {
      this.#checks += 1;
      // A reader that is behind is not silent.
      if (!this.#isSending && this.#checks % checksPerComment === 0) this.#response.write(':\n\n');
      this.#checkLater();
      // A live read ends when its permission is revoked, and a public one also when the stream becomes private.
      demand(this.#context, this.#access).then(
        (permission) => this.#isPublic && permission !== 'public' && this.#endAfterEvent(),
        () => this.#endAfterEvent(),
      );
    });
  }

  /** An event that takes longer than a connection's lifetime would otherwise start again on every connection. */
  #expire(): void {
    const { clock } = this.#context.service;
    const leftMs = this.#blockedMs + stalledMs - clock.monotonicMs();
    if (!this.#isSending || leftMs <= 0) return this.#disconnect();
    this.#lifetime = clock.after(Math.ceil(leftMs), () => this.#expire());
    this.#endAfterEvent();
  }

  #disconnect(): void {
    // Otherwise what a client does not take would stay in memory.
    if (this.#isSending) this.#destroy();
    else this.#end();
  }

  #destroy(): void {
    this.#stop();
    // Without an error, HTTP/2 would end the response as if it were complete.
    this.#response.destroy(new Error('the event stream was cut'));
  }

  #end(): void {
    if (this.#follower === undefined) return;
    // A part of an event must not look complete.
    if (this.#rest !== undefined) return this.#destroy();
    this.#stop();
    this.#response.end();
  }

  /** A client that exceeds its quota with one long event would otherwise never get past it. */
  #endAfterEvent(): void {
    if (this.#rest === undefined) this.#end();
    else this.#isLastEvent = true;
  }

  #stop(): void {
    this.#follower?.stop();
    this.#follower = undefined;
    this.#nextCheck?.cancel();
    void this.#rest?.return();
  }
}

/** Ends a data event. It has its own id, because the connection can break before the control event that follows it. */
function idField({ offset }: ResolvedOffset): string {
  return `id:${offset}\n\n`;
}
