/** One way to read and to close every kind of source that `pipe` accepts. */
import { shown } from '../../common/option-types.js';
import type { StreamContent } from './call-arguments.js';
import { invalid, isRaw } from './call-arguments.js';

/** The items that `streams.pipe` appends, such as an array, a generator or a readable stream. */
export type StreamSource = AsyncIterable<StreamContent> | Iterable<StreamContent>;

export interface OpenSource {
  next(): Promise<IteratorResult<StreamContent, unknown>>;
  /** For a source that has not ended. Never throws or waits: the source may be stalled. */
  close(reason: unknown): void;
}

/** A Node.js stream, of any copy of the stream classes. */
interface NodeStream {
  on(event: 'error', listener: () => void): unknown;
  destroy(): unknown;
}

const ignore = (): void => {};

/** Call it before the first `await`, so that no item is missed and no error of the source is left unhandled. */
export function openSource(source: StreamSource): OpenSource {
  if (hasMethods<ReadableStream<StreamContent>>(source, 'getReader')) return openWebStream(source);
  const isAsync = Symbol.asyncIterator in Object(source);
  if (isRaw(source) || !(isAsync || Symbol.iterator in Object(source))) {
    markHandled(source);
    throw invalid(`the source of pipe must be an iterable of items, got ${shown(source)}`);
  }
  // A promise among the items may reject before its turn.
  if (Array.isArray(source) || source instanceof Set) source.forEach(markHandled);
  const stream = hasMethods<NodeStream>(source, 'on', 'destroy') ? source : undefined;
  // The iterator reports the error, but only listens from its first `next` on.
  stream?.on('error', ignore);
  const iterator = isAsync
    ? (source as AsyncIterable<StreamContent>)[Symbol.asyncIterator]()
    : (source as Iterable<StreamContent>)[Symbol.iterator]();
  return {
    async next() {
      const step = await iterator.next();
      return step.done ? step : { value: await Promise.resolve(step.value) };
    },
    close() {
      // `return` waits for a pending `next`, which only `destroy` interrupts.
      if (stream !== undefined && !isServerRequest(stream)) quietly(() => stream.destroy());
      quietly(() => iterator.return?.());
    },
  };
}

/** The iterator of a web stream cannot cancel a pending read. */
function openWebStream(source: ReadableStream<StreamContent>): OpenSource {
  if (source.locked)
    throw invalid('the source of pipe is a ReadableStream that has another reader');
  const reader = source.getReader();
  return {
    async next() {
      const step = await reader.read();
      if (step.done) reader.releaseLock();
      return step.done ? { done: true, value: undefined } : step;
    },
    close(reason) {
      quietly(() => reader.cancel(reason));
      quietly(() => reader.releaseLock());
    },
  };
}

/** Destroying it would close the connection before the application has sent its error response. */
function isServerRequest(stream: object): boolean {
  return 'httpVersion' in stream && 'method' in stream && typeof stream.method === 'string';
}

function hasMethods<Type>(value: unknown, ...names: (keyof Type)[]): value is Type {
  return names.every((name) => typeof (Object(value) as Type)[name] === 'function');
}

function markHandled(value: unknown): void {
  if (value instanceof Promise) value.catch(ignore);
}

function quietly(run: () => unknown): void {
  void (async () => run())().catch(ignore);
}
