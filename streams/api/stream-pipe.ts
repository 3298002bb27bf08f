/** Appends the items of an iterable in order. Items that arrive during one append are combined into the next. */
import { deferred } from '../../client/call-scope.js';
import { checkOptions, shown } from '../../common/option-types.js';
import { asArray, jsonDepthMax, messagesIn, withoutByteOrderMark } from '../json-messages.js';
import { accepted, Rejected, tailOffset } from '../rejected.js';
import type { Place } from '../service/read-operations.js';
import type { StreamService } from '../service/stream-service.js';
import { isJson } from '../stream-record.js';
import type { StreamContent, StreamPipeOptions, StreamPosition } from './call-arguments.js';
import { bodyOf, invalid, isRaw, pipeTypes } from './call-arguments.js';
import { onStream } from './direct-calls.js';

/** The source is paused while this much is waiting. */
const batchBytesMax = 256 * 2 ** 10;

export type StreamSource = AsyncIterable<StreamContent> | Iterable<StreamContent>;

export function pipe(
  service: StreamService,
  name: string,
  source: StreamSource,
  options: StreamPipeOptions,
): Promise<StreamPosition> {
  return onStream(service, name, async (path) => {
    checkOptions('pipe', options, pipeTypes);
    if (
      isRaw(source) ||
      !(Symbol.asyncIterator in Object(source) || Symbol.iterator in Object(source))
    ) {
      throw invalid(`the source of pipe must be an iterable of items, got ${shown(source)}`);
    }
    const start = await service.perform('locate', { path, offset: 'now', isRead: false });
    return new Pipe(service, path, start, options.expect).run(source, options.close ?? true);
  });
}

class Pipe {
  readonly #service: StreamService;
  readonly #path: string;
  readonly #contentType: string;
  /** Makes retries exact. A conditional pipe has none, and expects the end of its previous append. */
  readonly #producer: string | undefined;
  readonly #failed = deferred<never>();
  #hasFailed = false;
  #sequence = 0;
  #nextOffset: string;
  #batch: Buffer[] = [];
  #batchBytes = 0;
  #sending: Promise<void> | undefined;

  constructor(service: StreamService, path: string, start: Place, expect: string | undefined) {
    this.#service = service;
    this.#path = path;
    this.#contentType = start.stream.contentType;
    this.#producer =
      expect === undefined ? `pipe-${service.random.bytes(12).toString('hex')}` : undefined;
    this.#nextOffset = expect ?? start.offset;
  }

  async run(source: StreamSource, closes: boolean): Promise<StreamPosition> {
    // A failed append is reported at once, even while the source is idle.
    await Promise.race([this.#failed.promise, this.#read(source)]);
    if (closes) await this.#append(Buffer.alloc(0), true);
    return { nextOffset: this.#nextOffset };
  }

  async #read(source: StreamSource): Promise<void> {
    try {
      for await (const item of source) {
        const bytes = this.#encode(item);
        if (this.#batchBytes + bytes.length > batchBytesMax) await this.#sending;
        if (this.#hasFailed) return;
        if (bytes.length === 0) continue;
        this.#batch.push(bytes);
        this.#batchBytes += bytes.length;
        this.#sending ??= this.#send();
      }
    } finally {
      await this.#sending;
    }
  }

  #encode(item: StreamContent): Buffer {
    const body = bodyOf(item);
    if (body.length > 0 && isJson(this.#contentType))
      return messagesIn(withoutByteOrderMark(body), jsonDepthMax);
    if (isRaw(item)) return body;
    throw new Rejected(409, `objects require a JSON stream, but this one is ${this.#contentType}`);
  }

  async #send(): Promise<void> {
    try {
      while (this.#batch.length > 0) {
        const bytes = Buffer.concat(this.#batch.splice(0));
        this.#batchBytes = 0;
        await this.#append(isJson(this.#contentType) ? asArray(bytes) : bytes, false);
      }
      this.#sending = undefined;
    } catch (error) {
      this.#hasFailed = true;
      this.#failed.reject(error as Error);
    }
  }

  async #append(body: Buffer, closes: boolean): Promise<void> {
    const id = this.#producer;
    const guard =
      id === undefined
        ? { ifMatch: this.#nextOffset }
        : { producer: { id, epoch: 0, sequence: this.#sequence++ } };
    const reply = await this.#service.append(
      { op: 'append', path: this.#path, contentType: this.#contentType, closes, ...guard },
      body,
    );
    this.#nextOffset = tailOffset(accepted(reply));
  }
}
