/** The cursor that a command names, in a log or in a feed. */
import type { ConsumerRow, CursorPlace } from '../../../client/checks/consumer-rows.js';
import { feedRows } from '../../../client/checks/consumer-rows.js';
import { checkConsumerName } from '../../../client/consume/consume-options.js';
import type { NamedCursor } from '../../../client/consume/cursor-commands.js';
import { cursorTitle, logFlags } from '../../../client/consume/cursor-commands.js';
import { internal } from '../../../client/internal.js';
import { withinLimits } from '../../../common/call-scope.js';
import { shown } from '../../../common/option-types.js';
import { readablePath } from '../../../common/readable-path.js';
import { systemClock } from '../../../common/system.js';
import type { Client, Entry, Streams } from '../../../index.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { isPosition } from '../../../proto/position.js';
import { feedConsumersIn, isFeedPosition } from '../../../streams/checks/feed-checks.js';
import type { ClusterOptions } from '../../shared/command-options.js';
import {
  callTimeoutMs,
  invalid,
  parseOffset,
  withClient,
  withinDeadline,
} from '../../shared/command-options.js';
import { withStreams } from '../streams/stream-data.js';

export type TargetOptions = ClusterOptions & { readonly feed?: string };

export interface NextEntry {
  readonly offset: CursorPlace;
  /** Where the cursor is after the entry. */
  readonly end: CursorPlace;
  readonly time: Date;
  readonly data: Buffer;
  /** Names the entry in a line of text. */
  readonly label: string;
  /** Its fields in `--json`, apart from the data. */
  readonly fields: object;
}

export type Destination = ({ readonly from: CursorPlace } | { readonly since: Date }) & {
  /** With `expect`, a cursor that is already further stays there. */
  readonly isForward?: boolean;
};

export interface Target {
  readonly cursor: NamedCursor;
  find(): Promise<ConsumerRow | undefined>;
  /** Explains that `find` has found nothing. */
  missing(): Promise<LogLogError>;
  /** Throws if creating the cursor there is probably a mistake. */
  checkNew(destination: Destination): Promise<void>;
  /** The first entry that the consumer has not processed. */
  nextEntry(found: ConsumerRow): Promise<NextEntry | undefined>;
  /** Moves or creates the cursor, and returns where it is. With `expect`, it does so only from there. */
  set(
    destination: Destination,
    expect: CursorPlace | undefined,
    timeoutMs: number,
  ): Promise<CursorPlace>;
  remove(): Promise<void>;
}

export function withTarget(
  name: string,
  options: TargetOptions,
  work: (target: Target) => Promise<void>,
): Promise<void> {
  checkConsumerName(name);
  const { log, feed, timeout = callTimeoutMs } = options;
  if (feed === undefined)
    return withClient(options, (client) => work(new LogTarget(client, { name, log }, timeout)));
  return withStreams(options, (streams) => work(new FeedTarget(streams, { name, feed }, timeout)));
}

/** Returns undefined if the text is no offset or position, so that it may be a time. */
export function placeIn(text: string, { feed }: TargetOptions): CursorPlace | undefined {
  const isNumber = /^[\d.]+$/.test(text);
  if (feed === undefined) {
    if (isFeedPosition(text))
      throw invalid('this is a position of a feed; add --feed with its prefix');
    return isPosition(text) ? text : isNumber ? parseOffset(text) : undefined;
  }
  if (isFeedPosition(text)) return text;
  if (!isNumber && !isPosition(text)) return undefined;
  const message = `${shown(text)} is not a position of a feed; copy one from 'loglog cursors show' or 'loglog streams tail --feed --json'`;
  throw new LogLogError('OFFSET_INVALID', message);
}

class LogTarget implements Target {
  readonly cursor: NamedCursor;
  readonly #client: Client;
  readonly #limits: { readonly timeoutMs: number };

  constructor(client: Client, cursor: NamedCursor, timeoutMs: number) {
    this.cursor = cursor;
    this.#client = client;
    this.#limits = { timeoutMs };
  }

  async find(): Promise<ConsumerRow | undefined> {
    const all = await this.#client[internal].consumers(this.#limits);
    return all.find(({ name }) => name === this.cursor.name);
  }

  async missing(): Promise<LogLogError> {
    const advice = "; see 'loglog cursors', and add --log for a named log, or --feed for a feed";
    return this.#missing((await this.#feedAdvice()) ?? advice);
  }

  /** Only an offset or a position of the log shows that `--feed` was not forgotten. */
  async checkNew(destination: Destination): Promise<void> {
    if ('from' in destination && destination.from !== 'start' && destination.from !== 'end') return;
    const advice = await this.#feedAdvice();
    if (advice !== undefined)
      throw this.#missing(`${advice}, or pass an offset to create it in the log`);
  }

  async #feedAdvice(): Promise<string | undefined> {
    if (this.cursor.log !== undefined) return undefined;
    const { rows } = await feedConsumersIn(this.#client, this.#limits.timeoutMs);
    const flags = rows
      .filter(({ name }) => name === this.cursor.name)
      .map((row) => logFlags(row).join(' '));
    return flags.length === 0 ? undefined : `, but a feed has; add ${flags.join(' or ')}`;
  }

  #missing(advice: string): LogLogError {
    const log = this.cursor.log === undefined ? 'the default log' : `log ${this.cursor.log}`;
    return new LogLogError(
      'INVALID_ARGUMENT',
      `${log} has no ${cursorTitle(this.cursor)}${advice}`,
    );
  }

  /** The entries before a failed one are done, unless they share its transaction. */
  async nextEntry({ offset, failure, hasCheckpoint }: ConsumerRow): Promise<NextEntry | undefined> {
    const entry = await this.#entryAt(Number(hasCheckpoint ? offset : (failure?.offset ?? offset)));
    return entry && { ...entry, label: `offset ${entry.offset}`, fields: entry };
  }

  #entryAt(offset: number): Promise<Entry | undefined> {
    return withinDeadline(this.#limits.timeoutMs, async (signal) => {
      const { lineage } = await this.#client.end({ signal });
      const read = async (from: number): Promise<Entry | undefined> => {
        for await (const entry of this.#client.read({ from, lineage, limit: 1, signal }))
          return entry;
        return undefined;
      };
      // A program can have saved an offset inside an entry. The error names the next one.
      return read(offset).catch((error: unknown) => {
        const { code, end } = asLogLogError(error);
        if (code !== 'OFFSET_INVALID' || end === undefined) throw error;
        return read(end);
      });
    });
  }

  set(
    destination: Destination,
    expect: CursorPlace | undefined,
    timeoutMs: number,
  ): Promise<number> {
    const expected = expect === undefined ? undefined : Number(expect);
    return this.#client[internal].setCursor(this.cursor.name, destination, expected, { timeoutMs });
  }

  async remove(): Promise<void> {
    await this.#client.cursor(this.cursor.name).remove(this.#limits);
  }
}

class FeedTarget implements Target {
  readonly cursor: { readonly name: string; readonly feed: string };
  readonly #streams: Streams[typeof internal];
  readonly #timeoutMs: number;

  constructor(streams: Streams, { name, feed }: FeedTarget['cursor'], timeoutMs: number) {
    this.cursor = { name, feed: streams[internal].feeds().storedPrefix(feed) };
    this.#streams = streams[internal];
    this.#timeoutMs = timeoutMs;
  }

  async find(): Promise<ConsumerRow | undefined> {
    const feeds = await this.#within('listing the feeds', (signal) =>
      this.#streams.feeds().list(signal),
    );
    const feed = feeds.find(({ prefix }) => prefix === this.cursor.feed);
    if (feed !== undefined) return feedRows(feed).find(({ name }) => name === this.cursor.name);
    const message = `${shown(this.cursor.feed)} has no feed; see 'loglog streams feeds'`;
    throw new LogLogError('STREAM_NOT_FOUND', message);
  }

  async missing(): Promise<LogLogError> {
    const { feed, name } = this.cursor;
    const message = `feed ${shown(feed)} has no ${cursorTitle({ name })}; see 'loglog streams feeds'`;
    return new LogLogError('INVALID_ARGUMENT', message);
  }

  /** `--feed` leaves no doubt about where the cursor belongs. */
  async checkNew(): Promise<void> {}

  nextEntry({ offset }: ConsumerRow): Promise<NextEntry | undefined> {
    return this.#within('reading the feed', async (signal) => {
      const feed = await this.#streams.findFeed(this.cursor.feed);
      for await (const entry of feed?.read({ from: `${offset}`, limit: 1, signal }) ?? []) {
        const { path, position, time, nextOffset, data } = entry;
        const fields = { path, position, time, nextOffset };
        return { offset: position, end: position, time, data, label: readablePath(path), fields };
      }
      return undefined;
    });
  }

  set(
    destination: Destination,
    expect: CursorPlace | undefined,
    timeoutMs: number,
  ): Promise<string> {
    const placement =
      'from' in destination ? { ...destination, from: `${destination.from}` } : destination;
    const save = (signal: AbortSignal): Promise<string> =>
      this.#streams.feeds().set(this.cursor, placement, expect?.toString(), signal);
    return this.#within('saving the cursor', save, timeoutMs);
  }

  remove(): Promise<void> {
    return this.#within('removing the cursor', (signal) =>
      this.#streams.feeds().remove(this.cursor, signal),
    );
  }

  #within<Result>(
    what: string,
    work: (signal: AbortSignal) => Promise<Result>,
    timeoutMs = this.#timeoutMs,
  ): Promise<Result> {
    return withinLimits(systemClock, what, { timeoutMs }, work);
  }
}
