/** Reads streams for one caller. */
import { setTimeout as sleep } from 'node:timers/promises';
import { internal } from '../../client/internal.js';
import { shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { Allowed } from '../../server/index.js';
import { coversStream, seesLog } from '../../server/index.js';
import type { StreamChunk, StreamReadOptions } from '../../streams/api/call-arguments.js';
import { throwCallError } from '../../streams/api/call-errors.js';
import { findLast } from '../../streams/service/last-appends.js';
import { endOfMessages } from '../../streams/state/json-messages.js';
import { shardOf } from '../../streams/state/routes.js';
import type { Route } from '../../streams/state/stream-command.js';
import type { Streams } from '../../streams/streams.js';
import type {
  ListedRow,
  ResultOf,
  StreamDetails,
  StreamPage,
  StreamPlace,
  StreamRange,
  StreamRow,
  StreamUpdate,
} from './console-messages.js';
import { rowsMax, sliceBytesMax } from './console-messages.js';
import { lastRange, rangeFrom } from './stream-ranges.js';
import type { SearchedPage } from './stream-search.js';
import { searchPages } from './stream-search.js';
import { TextFinder } from './text-finder.js';

const updateIntervalMs = 100;

/** How often the tail of a closed stream checks whether another stream has replaced it. */
const closedIntervalMs = 1000;

/** A tail that has grown to this size is replaced by the last range of the stream. */
const tailBytesMax = 2 * sliceBytesMax;

interface StreamPart extends SearchedPage {
  readonly nextOffset: string;
}

export class StreamBrowser {
  readonly #streams: Streams;
  readonly #rules: () => Allowed['rules'];
  readonly #signal: AbortSignal;

  /** `rules` returns the current permissions of the caller. */
  constructor(streams: Streams, rules: () => Allowed['rules'], signal: AbortSignal) {
    this.#streams = streams;
    this.#rules = rules;
    this.#signal = signal;
  }

  /** Checks a stored path, which may be spelled differently from the request. */
  #isVisible(path: string): boolean {
    return coversStream(this.#rules(), path);
  }

  /** The name of the log that stores a sharded stream, if the caller may know it. */
  #shardOf(routes: readonly Route[], path: string): string | undefined {
    const log = shardOf(routes, path)?.log;
    const rules = this.#rules();
    return log !== undefined && rules.streams === undefined && seesLog(rules, log)
      ? log
      : undefined;
  }

  async list(prefix: string, after: string | undefined): Promise<StreamPage> {
    const found: ListedRow[] = [];
    const routes = await this.#streams[internal].routes();
    const range = { prefix, ...(after !== undefined && { after }) };
    for await (const stream of this.#streams[internal].listWithUsage(range)) {
      if (this.#isVisible(stream.path))
        found.push({ ...stream, shard: this.#shardOf(routes, stream.path) });
      if (found.length > rowsMax) break;
    }
    return { streams: found.slice(0, rowsMax), hasMore: found.length > rowsMax };
  }

  async details(path: string): Promise<StreamDetails> {
    const stream = await this.#streams.inspect(path);
    if (stream === undefined || !this.#isVisible(stream.path)) {
      throw new LogLogError('STREAM_NOT_FOUND', `stream ${shown(path)} does not exist`);
    }
    const { source, expiresAt, ...details } = stream;
    return {
      ...details,
      shard: this.#shardOf(await this.#streams[internal].routes(), stream.path),
      // HTTP does not expose consumers, so they are shown only to clients that can read the whole log.
      consumers: (this.#rules().streams === undefined ? stream.consumers : []).map((consumer) => ({
        ...consumer,
        hasMissed: consumer.lagBytes > stream.bytes,
      })),
      expiresMs: expiresAt?.getTime(),
      source: source !== undefined && this.#isVisible(source) ? source : undefined,
    };
  }

  /** The error of a failed writer follows all of its data, and is part of the details. */
  async *#read(path: string, options: StreamReadOptions): AsyncGenerator<StreamChunk, void> {
    try {
      yield* this.#streams.read(path, { ...options, signal: this.#signal });
    } catch (error) {
      if (!(error instanceof LogLogError) || error.code !== 'STREAM_CLOSED') throw error;
    }
  }

  /** Continues at the oldest remaining data if the stream is trimmed past the read. */
  async *#pages(stream: StreamRow, first: string, to?: string): AsyncGenerator<StreamPart, void> {
    let from = first;
    let isAfterGap = false;
    for (;;) {
      try {
        for await (const page of this.#read(stream.path, { from, to })) {
          yield {
            from,
            data: displayed(page.data, stream),
            nextOffset: page.nextOffset,
            isAfterGap,
          };
          from = page.nextOffset;
          isAfterGap = false;
        }
        return;
      } catch (error) {
        if (!isTrimmed(error)) throw error;
        const { firstOffset, contentType } = await this.details(stream.path);
        if (firstOffset === from || contentType !== stream.contentType) throw error;
        from = firstOffset;
        isAfterGap = true;
      }
    }
  }

  /** The range that starts at a place, or at the oldest data if the place was trimmed. */
  async after(path: string, place: StreamPlace): Promise<StreamRange> {
    const stream = await this.details(path);
    // Unlike `-1`, the first offset still names the same place after a trim.
    let end = place.from === '-1' ? stream.firstOffset : place.from;
    let pages: StreamPart[] = [];
    let [start, bytes, isFirst] = [0, 0, end <= stream.firstOffset];
    for await (const page of this.#pages(stream, end)) {
      if (page.isAfterGap) [pages, start, bytes, isFirst] = [[], 0, 0, true];
      else if (pages.length === 0) start = Math.min(place.at, page.data.length);
      pages.push(page);
      bytes += page.data.length;
      end = page.nextOffset;
      if (bytes > start + sliceBytesMax) break;
    }
    return rangeFrom({ pages, isFirst, end: { from: end, at: 0 } }, start);
  }

  /** The range that ends at a place, or the oldest one if nothing precedes the place. */
  async before(path: string, place: StreamPlace): Promise<StreamRange> {
    const stream = await this.details(path);
    const pages = await this.#pagesBefore(stream, place).catch((error: unknown) => {
      if (isTrimmed(error)) return [];
      throw error;
    });
    const [first] = pages;
    if (first === undefined || pages.some(({ isAfterGap }) => isAfterGap))
      return this.after(path, { from: '-1', at: 0 });
    return lastRange({ pages, isFirst: first.from <= stream.firstOffset, end: place });
  }

  /** The pages with at least the last `sliceBytesMax` before a place, if the stream has that much. */
  async #pagesBefore(stream: StreamRow, { from, at }: StreamPlace): Promise<SearchedPage[]> {
    const pages: SearchedPage[] = [];
    if (at < sliceBytesMax) {
      const request = { path: stream.path, before: from, perAppend: false, firstBytesMax: 0 };
      const { startOffset } =
        (await findLast(
          this.#streams[internal].service(),
          // An append has at least one byte, so the size ends the scan.
          { ...request, last: sliceBytesMax, bytesMax: sliceBytesMax },
          () => this.#signal.aborted,
        ).catch(throwCallError)) ?? {};
      for await (const page of this.#pages(stream, startOffset ?? from, from)) pages.push(page);
    }
    for await (const page of at > 0 ? this.#pages(stream, from) : [])
      return [...pages, { ...page, data: page.data.subarray(0, at) }];
    return pages;
  }

  async *search(
    path: string,
    text: string,
    start: StreamPlace,
  ): AsyncGenerator<ResultOf<'streamSearch'>, void> {
    const finder = new TextFinder(text);
    yield* searchPages(this.#pages(await this.details(path), start.from), finder, start);
  }

  /** Data that would scroll out of the page is not sent, so the tail never falls behind. */
  async *follow(path: string): AsyncGenerator<StreamUpdate, void> {
    for (;;) {
      const stream = await this.details(path);
      const range = await this.before(path, { from: stream.nextOffset, at: 0 });
      yield range;
      await this.#pause(updateIntervalMs);
      // The stream was trimmed or replaced meanwhile.
      if (range.end.from !== stream.nextOffset) continue;
      if (stream.closed) await this.#untilReplaced(stream);
      else yield* this.#extend(stream, range);
    }
  }

  /** Ends if the range becomes too long, or if the stream is closed, deleted or trimmed past the range. */
  async *#extend(stream: StreamRow, range: StreamRange): AsyncGenerator<StreamUpdate, void> {
    let bytes = Buffer.byteLength(range.data, 'base64');
    try {
      for await (const chunk of this.#read(stream.path, { from: range.end.from, follow: true })) {
        const data = displayed(chunk.data, stream);
        bytes += data.length;
        if (bytes > tailBytesMax) return;
        yield { data: data.toString('base64'), end: { from: chunk.nextOffset, at: 0 } };
        await this.#pause(updateIntervalMs);
      }
    } catch (error) {
      if (!isTrimmed(error)) throw error;
    }
  }

  async #untilReplaced({ path, nextOffset }: StreamRow): Promise<void> {
    do await this.#pause(closedIntervalMs);
    while ((await this.details(path)).nextOffset === nextOffset);
  }

  #pause(durationMs: number): Promise<void> {
    return sleep(durationMs, undefined, { signal: this.#signal });
  }
}

function isTrimmed(error: unknown): boolean {
  return error instanceof LogLogError && error.code === 'OFFSET_TRIMMED';
}

/** Turns the array of a JSON stream into one message per line, without parsing its numbers. */
function displayed(data: Buffer, { contentType }: StreamRow): Buffer {
  if (!/^\s*application\/json\s*(;|$)/i.test(contentType)) return data;
  if (data.length <= '[]'.length) return Buffer.alloc(0);
  // In JSON, a raw line break is always white space.
  const lines = Buffer.from(data.toString('latin1', 1).replace(/[\r\n]\s*/g, ''), 'latin1');
  for (let end = 0; end < lines.length;) {
    end += endOfMessages(lines.subarray(end), 1) ?? lines.length - end;
    lines.write('\n', end - 1);
  }
  return lines;
}
