/** Reads feeds for one query of the page. */
import { internal } from '../../client/internal.js';
import { kindOf } from '../../common/data-kind.js';
import { shown } from '../../common/option-types.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { FeedSummary } from '../../proto/feed-summary.js';
import { throwCallError } from '../../streams/api/call-errors.js';
import { checkedPrefix } from '../../streams/api/feed.js';
import type { FeedEntry, FeedReadOptions } from '../../streams/api/feed-options.js';
import { locate } from '../../streams/api/feed-pages.js';
import { withHorizon } from '../../streams/state/feed-positions.js';
import type { Streams } from '../../streams/streams.js';
import type { FeedEventDetails, FeedEventRow, FeedEvents } from './console-messages.js';
import { rowsMax } from './console-messages.js';
import { previewOf, sliceOf } from './data-slices.js';
import { previewBytesMax } from './entry-views.js';

export class FeedBrowser {
  readonly #streams: Streams[typeof internal];
  readonly #signal: AbortSignal;
  /** The last result of `newest`, which the next call need not read again. */
  #events: readonly FeedEventRow[] = [];

  constructor(streams: Streams, signal: AbortSignal) {
    this.#streams = streams[internal];
    this.#signal = signal;
  }

  list(): Promise<readonly FeedSummary[]> {
    return this.#streams.feeds().list(this.#signal);
  }

  async details(name: string): Promise<FeedSummary> {
    const prefix = checkedPrefix(name);
    const feed = (await this.list()).find((each) => each.prefix === prefix);
    if (feed === undefined) throw noFeed(name);
    return feed;
  }

  async newest(prefix: string): Promise<FeedEvents> {
    const known = await this.#stillNewest(prefix);
    const from = known.at(-1)?.position;
    const added: FeedEventRow[] = [];
    try {
      const start = from === undefined ? { last: rowsMax } : { from, limit: rowsMax };
      for await (const entry of this.#read(prefix, start)) added.push(rowOf(entry));
    } catch (error) {
      const { code } = asLogLogError(error);
      if (from === undefined || (code !== 'OFFSET_TRIMMED' && code !== 'HISTORY_CHANGED'))
        throw error;
      this.#events = [];
      return this.newest(prefix);
    }
    this.#events = [...known, ...added].slice(-rowsMax);
    return { events: this.#events, scannedBytes: added.reduce((sum, { bytes }) => sum + bytes, 0) };
  }

  /** Appends that would scroll out of the page are not read, so the view never falls behind. */
  async #stillNewest(prefix: string): Promise<readonly FeedEventRow[]> {
    if (this.#events.length === 0) return [];
    const range = locate(
      this.#streams.service(),
      checkedPrefix(prefix),
      { last: rowsMax },
      this.#signal,
    );
    const { from } = await range.catch(throwCallError);
    return this.#events.filter(({ position }) => position > from);
  }

  async event(prefix: string, position: string, at: number): Promise<FeedEventDetails> {
    for await (const entry of this.#read(prefix, { last: 1, to: position })) {
      const { path, time, data } = entry;
      if (withHorizon(entry.position, 0) === withHorizon(position, 0))
        return { ...sliceOf(data, at), path, timeMs: time.getTime(), kind: kindOf(data) };
    }
    throw new LogLogError('OFFSET_TRIMMED', 'this append has been trimmed or deleted');
  }

  async *#read(prefix: string, options: FeedReadOptions): AsyncGenerator<FeedEntry, void> {
    const feed = await this.#streams.findFeed(prefix);
    if (feed === undefined) throw noFeed(prefix);
    yield* feed.read({ ...options, signal: this.#signal });
  }
}

function noFeed(prefix: string): LogLogError {
  return new LogLogError('STREAM_NOT_FOUND', `${shown(prefix)} has no feed`);
}

function rowOf({ path, position, time, data }: FeedEntry): FeedEventRow {
  const preview = previewOf(data, previewBytesMax);
  return {
    path,
    position,
    timeMs: time.getTime(),
    bytes: data.length,
    kind: kindOf(data),
    preview,
  };
}
