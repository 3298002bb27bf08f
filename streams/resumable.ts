/** `@loglog/loglog/resumable`: the context of the package `resumable-stream`, on streams instead of Redis. */
import { checkRelease, internal } from '../client/internal.js';
import type { OptionTypes } from '../common/option-types.js';
import { checkOptions, optionTypes, shown } from '../common/option-types.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import { createTypes, invalid } from './api/call-arguments.js';
import type { Streams } from './streams.js';

/** Options of `createResumableStreamContext`. */
export interface ResumableOptions {
  /** The `streams` of `open`, in which the replies are stored. */
  readonly streams: Streams;
  /** Keeps the process alive until a reply is stored, such as `after` of Next.js. A long-running server needs none. */
  readonly waitUntil?: ((promise: Promise<unknown>) => void) | null | undefined;
  /** The path prefix of the replies, which are stored as the streams `PREFIX/ID`; `resumable-stream` by default. */
  readonly keyPrefix?: string | undefined;
  /** How long a reply is kept after its last use, in seconds; one day by default. */
  readonly ttlSeconds?: number | undefined;
  /**
   * The time from the failure of a reply's producer until the reply ends with an error, in milliseconds; 10 s by
   * default.
   */
  readonly leaseMs?: number | undefined;
}

/** Starts producing a reply, and returns its text as a stream. */
export type MakeStream = () => ReadableStream<string>;

/**
 * Produces and resumes streamed replies. In each method, `skipCharacters` is the length of the text that the reader
 * already has.
 */
export interface ResumableStreamContext {
  /** Starts the reply with `makeStream` if it is new, and follows it otherwise. Resolves with null if it is complete. */
  resumableStream(
    streamId: string,
    makeStream: MakeStream,
    skipCharacters?: number,
  ): Promise<ReadableStream<string> | null>;
  /** Follows a reply. Resolves with undefined if it does not exist, and with null if it is complete. */
  resumeExistingStream(
    streamId: string,
    skipCharacters?: number,
  ): Promise<ReadableStream<string> | null | undefined>;
  /** Starts the reply with `makeStream`, and replaces any reply with this ID. */
  createNewResumableStream(
    streamId: string,
    makeStream: MakeStream,
    skipCharacters?: number,
  ): Promise<ReadableStream<string> | null>;
  /**
   * Resolves to true while the reply is being produced, `DONE` if it is complete or has failed, and null if it does not
   * exist.
   */
  hasExistingStream(streamId: string): Promise<null | true | 'DONE'>;
}

const resumableTypes: OptionTypes<ResumableOptions> = {
  streams: {
    what: 'the streams of open() or Streams.open()',
    accepts: (value) => {
      checkRelease(value);
      return typeof (Object(value) as Partial<Streams>)[internal]?.pipeFrom === 'function';
    },
  },
  waitUntil: {
    what: 'a function or null',
    accepts: (value) => value === null || typeof value === 'function',
  },
  keyPrefix: optionTypes.text,
  ttlSeconds: createTypes.ttlSeconds,
  leaseMs: createTypes.leaseMs,
};

const attemptsMax = 4;

const contentType = 'text/plain; charset=utf-8';

/**
 * Creates a context that stores streamed replies, such as those of the AI SDK, so that a client can resume one after
 * it reconnects.
 *
 * ```js
 * import { open } from '@loglog/loglog';
 * import { createResumableStreamContext } from '@loglog/loglog/resumable';
 *
 * const loglog = await open();
 * const context = createResumableStreamContext({ streams: loglog.streams });
 * const reply = await context.resumableStream('reply-1', () => ReadableStream.from(['Hello', ', world']));
 * for await (const text of reply ?? []) console.log(text);
 * await loglog.close();
 * ```
 */
export function createResumableStreamContext(options: ResumableOptions): ResumableStreamContext {
  checkOptions('createResumableStreamContext', options, resumableTypes, ['streams']);
  const {
    streams,
    waitUntil,
    keyPrefix = 'resumable-stream',
    ttlSeconds = 86_400,
    leaseMs = 10_000,
  } = options;
  const pathOf = (id: string): string => {
    if (typeof id === 'string' && id !== '' && id.isWellFormed())
      return `${keyPrefix}/${encodeURIComponent(id)}`;
    throw invalid(`a stream id must be non-empty text, got ${shown(id)}`);
  };
  const resume = async (
    path: string,
    skip: number,
  ): Promise<ReadableStream<string> | null | undefined> => {
    const info = await streams.inspect(path);
    if (info === undefined) return undefined;
    // A reader that returns after a failure receives the text so far, and then the error.
    return info.closed && info.error === undefined
      ? null
      : follow(streams, path, info.firstOffset, skip);
  };
  /** Undefined if a reply with this path exists. */
  const produce = async (
    path: string,
    makeStream: MakeStream,
  ): Promise<ReadableStream<string> | undefined> => {
    const creation = await streams
      .create(path, { contentType, ttlSeconds, leaseMs })
      .catch(unlessConflict);
    if (!creation?.created) return undefined;
    // It continues when the reader leaves. The reader sees only stored text, so it can resume anywhere.
    // The offset stops it if another request has replaced the reply since its creation.
    const from = creation.nextOffset;
    const writing = streams[internal].pipeFrom(from, path, itemsOf(makeStream), { leaseMs });
    const settled = writing.catch(() => {});
    waitUntil?.(settled);
    return follow(streams, path, from, 0, writing);
  };
  return {
    async resumableStream(id, makeStream, skipCharacters) {
      const [path, skip] = [pathOf(id), checkedSkip(skipCharacters)];
      return despiteRaces(
        path,
        async () => (await produce(path, makeStream)) ?? resume(path, skip),
      );
    },
    resumeExistingStream: async (id, skip) => resume(pathOf(id), checkedSkip(skip)),
    async createNewResumableStream(id, makeStream) {
      const path = pathOf(id);
      return despiteRaces(path, () => streams.delete(path).then(() => produce(path, makeStream)));
    },
    async hasExistingStream(id) {
      const info = await streams.inspect(pathOf(id));
      return info === undefined ? null : info.closed ? 'DONE' : true;
    },
  };
}

/** `attempt` resolves with undefined if another request has created or deleted the reply between its steps. */
async function despiteRaces<Reply>(
  path: string,
  attempt: () => Promise<Reply | undefined>,
): Promise<Reply> {
  for (let left = attemptsMax; left > 0; left -= 1) {
    const reply = await attempt();
    if (reply !== undefined) return reply;
  }
  throw new LogLogError(
    'STREAM_CONFLICT',
    `${path}: other requests keep replacing this reply; give each reply its own id`,
  );
}

/** The pipe receives an error of `makeStream` like one of the stream, and closes the reply with it. */
function itemsOf(makeStream: MakeStream): ReadableStream<string> {
  try {
    const stream = makeStream();
    if (typeof stream?.getReader === 'function') return stream;
    throw invalid(`makeStream must return a ReadableStream, got ${shown(stream)}`);
  } catch (error) {
    return new ReadableStream({ start: (controller) => controller.error(error) });
  }
}

/**
 * Reads only on demand, because an error discards what a ReadableStream has queued. The offset `from` names the reply,
 * which may have been replaced by then.
 */
function follow(
  streams: Streams,
  path: string,
  from: string,
  skip: number,
  writing?: Promise<unknown>,
): ReadableStream<string> {
  const cancelled = new AbortController();
  const options = { from, follow: true, signal: cancelled.signal };
  const chunks = streams[internal].readUntilSignal(path, options);
  let left = skip;
  const pull = async (controller: ReadableStreamDefaultController<string>): Promise<void> => {
    for (;;) {
      const { done, value } = await chunks.next().catch(async (error: unknown) => {
        const { code } = asLogLogError(error);
        if (
          ['OFFSET_TRIMMED', 'HISTORY_CHANGED', 'WRONG_CLUSTER', 'STREAM_NOT_FOUND'].includes(code)
        ) {
          const message = `${path}: the reply is incomplete, because it was replaced or deleted`;
          throw new LogLogError('STREAM_CLOSED', message, { cause: error });
        }
        // The producer's own request can have the cause.
        if (writing !== undefined && (await streams.inspect(path))?.error === 'writer-failed')
          await writing;
        throw error;
      });
      if (cancelled.signal.aborted) return;
      if (done) return controller.close();
      const text = value.data.toString();
      const rest = text.slice(left);
      left -= text.length - rest.length;
      if (rest !== '') return controller.enqueue(rest);
    }
  };
  return new ReadableStream({ pull, cancel: () => cancelled.abort() }, { highWaterMark: 0 });
}

function checkedSkip(skip: number | null = 0): number {
  if (skip === null || optionTypes.offset.accepts(skip)) return skip ?? 0;
  throw invalid(`skipCharacters must be a non-negative integer, got ${shown(skip)}`);
}

/** The reply is closed, or was created with another TTL. */
function unlessConflict(error: unknown): undefined {
  if (asLogLogError(error).code === 'STREAM_CONFLICT') return undefined;
  throw error;
}
