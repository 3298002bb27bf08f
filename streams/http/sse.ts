/**
 * Live reading with Server-Sent Events. A reader has a position and no queue: whoever is slow is skipped, and reads on
 * from there later.
 */
import type { ServerResponse } from 'node:http';
import type { Timer } from '../../common/clock.js';
import type { StreamData } from '../chunks.js';
import { ColdData } from '../extents.js';
import { issuedOffset } from '../stream-page.js';
import type { StreamRecord } from '../stream-record.js';
import { isJson, streamAt } from '../stream-record.js';
import type { DataEvent } from './data-events.js';
import type { Gateway, StreamAccess } from './gateway.js';
import { isText } from './live-page.js';
import type { Answer, Headers } from './responses.js';
import { nextCursor, writeHead } from './responses.js';

/** Then the client connects again. So caches can share the connections of new clients. */
const connectionMsMax = 60_000;

/** So long a reader goes on whose permission has gone. */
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
  'cache-control': 'no-cache, no-transform',
  'x-accel-buffering': 'no',
  vary: 'Authorization, Cookie, Last-Event-ID',
};

/** Replaces a temporary error for a reconnecting `EventSource`, which gives up after any status other than 200. */
export const reconnectLater: Answer = { status: 200, headers: sseHeaders, body: retryField };

export class SseReader {
  readonly #gateway: Gateway;
  readonly #response: ServerResponse;
  readonly #access: StreamAccess;
  readonly #id: number;
  readonly #cursor: string;
  readonly #firstOffset: string;
  #position: number;
  #isFull = false;
  /** The next event waits for tiered data. */
  #isLoading = false;
  /** Whether the last control event said so. */
  #isUpToDate = false;
  #hasBegun = false;
  #lifetime: Timer | null = null;
  #nextCheck: Timer | null = null;
  #checks = 0;
  #isStopped = false;
  #stopWatching = () => {};
  #stopRenewing = () => {};

  constructor(
    gateway: Gateway,
    response: ServerResponse,
    at: {
      readonly access: StreamAccess;
      readonly stream: StreamRecord;
      readonly offset: string;
      readonly position: number;
      readonly cursor: string | null;
    },
  ) {
    this.#gateway = gateway;
    this.#response = response;
    this.#access = at.access;
    this.#id = at.stream.id;
    this.#firstOffset = at.offset;
    this.#position = at.position;
    this.#cursor = nextCursor(gateway.parts.clock, gateway.parts.random, at.cursor);
  }

  start(stream: StreamRecord): void {
    // The client may have left during `authorize`, and then no `close` event follows.
    if (this.#response.destroyed || this.#response.req.socket.destroyed) return;
    const { clock, watchers } = this.#gateway.parts;
    this.#stopWatching = watchers.add(this.#access.path, () => this.#advance());
    const isBinary = !isText(stream) && !isJson(stream.contentType);
    writeHead(this.#response, 200, {
      ...sseHeaders,
      ...(isBinary && { 'stream-sse-data-encoding': 'base64' }),
    });
    this.#stopRenewing = this.#gateway.renewals.hold(this.#access.path, stream);
    this.#response.once('close', () => {
      this.#stop();
      this.#lifetime?.cancel();
    });
    // A fast client drains within the same turn, and would otherwise hold the event loop until it has caught up.
    this.#response.on('drain', () =>
      clock.soon(() => {
        this.#isFull = false;
        this.#advance();
      }),
    );
    this.#lifetime = clock.after(connectionMsMax, () => {
      // Otherwise what a client does not take would stay in memory.
      if (!this.#isFull) return this.#end();
      this.#stop();
      this.#response.destroy();
    });
    this.#checkLater();
    this.#advance();
  }

  #advance(): void {
    const { watchers, cold } = this.#gateway.parts;
    if (watchers.isClosed) return this.#end();
    try {
      let hasMore = !this.#isLoading;
      while (hasMore && !this.#isFull) hasMore = this.#sendEvent(cold.cached);
    } catch (error) {
      if (!(error instanceof ColdData)) throw error;
      void this.#sendColdEvent();
    }
  }

  async #sendColdEvent(): Promise<void> {
    const { cold, logger } = this.#gateway.parts;
    this.#isLoading = true;
    try {
      await cold.read((data) => this.#sendEvent(data));
      this.#isLoading = false;
      this.#advance();
    } catch (error) {
      logger?.warn({ reason: String(error) }, 'stream request failed');
      // The client reconnects at its last position.
      this.#end();
    }
  }

  /** Returns whether another event may follow at once. */
  #sendEvent(data: StreamData): boolean {
    if (this.#isStopped) return false;
    const stream = streamAt(data, this.#access.path);
    if (stream?.id !== this.#id || stream.isGone || stream.start > this.#position) {
      // The client learns the reason from the status of its next request.
      this.#end();
      return false;
    }
    const event = this.#gateway.events.read(data, stream, this.#position);
    const isOver = stream.isClosed && event.next === stream.tail;
    const isNew = event.next > this.#position || !this.#isUpToDate || isOver;
    if (!isNew) return false;
    this.#isFull = !this.#response.write(this.#encode(stream, event, isOver));
    this.#position = event.next;
    this.#isUpToDate = event.isUpToDate;
    this.#hasBegun = true;
    if (isOver) this.#end();
    return !event.isUpToDate;
  }

  /** The data event has its own id, because the connection can break before the control event that follows it. */
  #encode(stream: StreamRecord, { fields, next, isUpToDate }: DataEvent, isOver: boolean): string {
    const offset = issuedOffset(this.#gateway.store, stream, next, this.#firstOffset);
    const control = JSON.stringify({
      streamNextOffset: offset,
      ...(isOver ? { streamClosed: true } : { streamCursor: this.#cursor }),
      ...(isUpToDate && { upToDate: true }),
    });
    const data = fields === '' ? '' : `event: data\n${fields}id:${offset}\n\n`;
    const id = isOver ? offset + finalIdSuffix : offset;
    return `${data}event: control\ndata:${control}\nid:${id}\n${this.#hasBegun ? '' : retryField}\n`;
  }

  #checkLater(): void {
    const { clock } = this.#gateway.parts;
    this.#nextCheck = clock.after(checkIntervalMs, () => {
      this.#checks += 1;
      // A reader that is behind is not silent.
      if (!this.#isFull && this.#checks % checksPerComment === 0) this.#response.write(':\n\n');
      this.#checkLater();
      this.#check().catch(() => this.#end());
    });
  }

  /** A live read ends when its permission is revoked or the stream expires. */
  async #check(): Promise<void> {
    await this.#gateway.authorize(this.#access);
    await this.#gateway.touchIfDue(this.#access.path);
  }

  #end(): void {
    this.#stop();
    this.#response.end();
  }

  #stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#stopWatching();
    this.#stopRenewing();
    this.#nextCheck?.cancel();
  }
}
