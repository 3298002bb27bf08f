/** Reads streams for one caller. */
import { setTimeout as sleep } from 'node:timers/promises';
import { internal } from '../../client/internal.js';
import { shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { Allowed } from '../../server/index.js';
import { coversStream, seesLog } from '../../server/index.js';
import type { StreamChunk } from '../../streams/api/call-arguments.js';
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
  StreamRow,
  StreamUpdate,
} from './console-messages.js';
import { rowsMax, sliceBytesMax } from './console-messages.js';
import type { SearchedPage } from './stream-search.js';
import { searchPages } from './stream-search.js';
import { TextFinder } from './text-finder.js';

/** A stream can only be read forwards. A longer one is followed from its tail, without its history. */
const historyBytesMax = 4 * 2 ** 20;
const updateIntervalMs = 100;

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
      consumers: this.#rules().streams === undefined ? stream.consumers : [],
      expiresMs: expiresAt?.getTime(),
      source: source !== undefined && this.#isVisible(source) ? source : undefined,
    };
  }

  /** The error of a failed writer follows all of its data, and is part of the details. */
  async *#read(path: string, from: string, follow = false): AsyncGenerator<StreamChunk, void> {
    try {
      yield* this.#streams.read(path, { from, follow, signal: this.#signal });
    } catch (error) {
      if (!(error instanceof LogLogError) || error.code !== 'STREAM_CLOSED') throw error;
    }
  }

  /** Continues at the oldest remaining data if the stream is trimmed past the read. */
  async *#pages(stream: StreamRow, first: string, follow = false): AsyncGenerator<SearchedPage> {
    let from = first;
    let isAfterGap = false;
    for (;;) {
      try {
        for await (const page of this.#read(stream.path, from, follow)) {
          yield { from, data: displayed(page.data, stream), isAfterGap };
          from = page.nextOffset;
          isAfterGap = false;
        }
        return;
      } catch (error) {
        if (!(error instanceof LogLogError) || error.code !== 'OFFSET_TRIMMED') throw error;
        const { firstOffset, contentType } = await this.details(stream.path);
        if (firstOffset === from || contentType !== stream.contentType) throw error;
        from = firstOffset;
        isAfterGap = true;
      }
    }
  }

  /** A part of the first page from `from` on. */
  async slice(path: string, from: string, at: number): Promise<ResultOf<'streamData'>> {
    const stream = await this.details(path);
    for await (const page of this.#read(path, from)) {
      const whole = displayed(page.data, stream);
      const data = whole.subarray(at, at + sliceBytesMax).toString('base64');
      return { at, data, bytes: whole.length, nextOffset: page.nextOffset };
    }
    return { at: 0, data: '', bytes: 0, nextOffset: stream.nextOffset };
  }

  async *search(
    path: string,
    text: string,
    start: StreamPlace,
  ): AsyncGenerator<ResultOf<'streamSearch'>, void> {
    const finder = new TextFinder(text);
    yield* searchPages(this.#pages(await this.details(path), start.from), finder, start);
  }

  async *follow(path: string): AsyncGenerator<StreamUpdate> {
    const signal = this.#signal;
    const stream = await this.details(path);
    const hasHistory = stream.bytes <= historyBytesMax;
    const from = hasHistory ? stream.firstOffset : stream.nextOffset;
    let after: StreamUpdate['after'] = hasHistory ? 'start' : 'omitted';
    if (from === stream.nextOffset) yield { data: '', after };
    for await (const { data, isAfterGap } of this.#pages(stream, from, true)) {
      const isCut = data.length > sliceBytesMax;
      yield {
        data: data.subarray(-sliceBytesMax).toString('base64'),
        after: isCut || isAfterGap ? 'omitted' : after,
      };
      after = 'previous';
      await sleep(updateIntervalMs, undefined, { signal });
    }
  }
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
