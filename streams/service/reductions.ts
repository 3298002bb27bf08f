/**
 * Runs reducers on demand, in the gateway that is asked. Before a trim, the state at the trim position is saved as a
 * checkpoint, so a stream's state is always its checkpoint plus its remaining messages.
 */
import { budgetBytes } from '../../common/memory-limit.js';
import type { Clock } from '../../common/clock.js';
import { canonicalName } from '../../common/stream-names.js';
import { DecodedJson } from '../../machine/store/decoded-values.js';
import { ValueCache } from '../../machine/store/value-cache.js';
import { LogLogError } from '../../proto/errors.js';
import { asArray } from '../state/json-messages.js';
import { hasCode, Rejected } from '../state/rejected.js';
import { hasLimits, isJson, offsetIdAt } from '../state/stream-record.js';
import type { ReducerInput } from './lookup-operations.js';
import type { Perform } from './operations.js';
import type { ResolvedOffset } from './read-operations.js';
import type { Reducer, SavedState } from './reducer.js';
import { encodeState, loadState, saveState } from './reducer.js';

const cacheBytesMax = 16 * 2 ** 20;

/** The most bytes that are reduced in one turn of the event loop, unless a single append is longer. */
const turnBytesMax = 128 * 2 ** 10;

/** A reduction starts over when a concurrent trim overtakes it. */
const attemptsMax = 8;

export interface EncodedState {
  /** JSON text. */
  readonly state: string;
  readonly nextOffset: string;
  readonly version: number;
}

interface Reduction extends ReducerInput {
  readonly path: string;
  readonly prefix: string;
  readonly reducer: Reducer;
}

type End = Pick<ResolvedOffset, 'position' | 'offset'>;
type Progress = SavedState & End;

export class Reductions {
  readonly #perform: Perform;
  readonly #clock: Clock;
  #reducers: ReadonlyMap<string, Reducer | null>;
  /** Counts changes of the reducers' code, and is part of every cache key. */
  #revision = 0;
  /** The definitions whose prefixes are recorded in the log. */
  #bound: string | undefined;
  /** The last state of each stream. */
  readonly #cache: ValueCache<DecodedJson<Progress>>;

  constructor(
    perform: Perform,
    clock: Clock,
    reducers: ReadonlyMap<string, Reducer | null>,
    memoryLimitBytes?: number,
  ) {
    this.#cache = new ValueCache(budgetBytes(cacheBytesMax, memoryLimitBytes), () => false);
    this.#perform = perform;
    this.#clock = clock;
    this.#reducers = reducers;
  }

  get #prefixes(): string[] {
    return [...this.#reducers.keys()].filter((prefix) => this.#reducers.get(prefix) !== null);
  }

  /** For a hot reload. Cached states are kept if the definitions read the same. */
  async replace(reducers: ReadonlyMap<string, Reducer | null>): Promise<void> {
    const source = sourceOf(reducers);
    if (source !== sourceOf(this.#reducers)) this.#revision += 1;
    this.#reducers = reducers;
    if (source === this.#bound) return;
    await this.bind();
    this.#bound = source;
  }

  /** Records the prefixes in the log, so that gateways without these reducers do not trim their input. */
  async bind(): Promise<void> {
    if (this.#reducers.size === 0) return;
    const { prefixes } = await this.#perform('bindings', {});
    for (const [prefix, reducer] of this.#reducers) {
      const isBound = reducer !== null;
      if (prefixes.includes(prefix) !== isBound)
        await this.#perform('record', { op: 'bind', prefix, isBound });
    }
  }

  /** The state at the tail. Without the reducer, that of the last trim, from which a reader can continue as well. */
  state(path: string): Promise<EncodedState> {
    const prefix = longestPrefix(this.#prefixes, path);
    const reducer = prefix === undefined ? undefined : this.#reducers.get(prefix);
    return this.#withInput(path, async (input) => {
      const { stream, saved, nextOffset } = input;
      if (!isJson(stream.contentType))
        throw failed(path, `reducers require application/json, but it is ${stream.contentType}`);
      if (hasLimits(stream))
        throw failed(path, 'its size or age limit drops the input; use a stream without limits');
      if (prefix !== undefined && reducer) {
        const { state } = await this.#reduce(
          { ...input, path, prefix, reducer },
          { position: stream.tail, offset: nextOffset },
        );
        return { state, nextOffset, version: reducer.version };
      }
      if (saved === undefined)
        throw failed(path, 'this gateway has no reducer for it; set the option reducers');
      return { state: saved.state, nextOffset: saved.offset, version: saved.version };
    });
  }

  /** Resolves when no reducer needs the messages before the offset. */
  async prepareTrim(path: string, offset: string): Promise<void> {
    const { prefixes } = await this.#perform('bindings', {});
    const prefix = longestPrefix([...prefixes, ...this.#prefixes], path);
    if (prefix === undefined) return;
    await this.#withInput(path, async (input) => {
      const { stream, saved } = input;
      if (hasLimits(stream)) return;
      // A stream that was trimmed before it had a reducer has no state to lose.
      if (!isJson(stream.contentType) || (stream.start > 0 && saved === undefined)) return;
      const end = await this.#trimEnd(path, offset);
      if (end === undefined || end.position <= (saved?.position ?? 0)) return;
      const { position } = end;
      const reducer = this.#reducers.get(prefix);
      if (!reducer)
        throw failed(
          path,
          `this gateway lacks the reducer for '${prefix}'; trim through one that has it`,
        );
      const { state, exact } = await this.#reduce({ ...input, path, prefix, reducer }, end);
      const checkpoint = { position, prefix, version: reducer.version, state, exact };
      await this.#perform('record', { op: 'checkpoint', path, id: stream.id, checkpoint });
    });
  }

  /** Undefined if the offset is already trimmed, or belongs to a lost history. `apply` reports that, unless the request is a producer's retry. */
  async #trimEnd(path: string, offset: string): Promise<End | undefined> {
    try {
      return await this.#perform('locate', { path, offset, isRead: false });
    } catch (error) {
      const codes = [
        'OFFSET_TRIMMED',
        'STREAM_DELETED',
        'HISTORY_CHANGED',
        'WRONG_CLUSTER',
      ] as const;
      if (codes.some((code) => hasCode(error, code))) return undefined;
      throw error;
    }
  }

  async #withInput<Result>(
    path: string,
    use: (input: ReducerInput) => Promise<Result>,
  ): Promise<Result> {
    for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
      const input = await this.#perform('reducerInput', { path });
      try {
        return await use(input);
      } catch (error) {
        if (!hasCode(error, 'OFFSET_TRIMMED') && !hasCode(error, 'HISTORY_CHANGED')) throw error;
      }
    }
    throw new Rejected(
      'UNAVAILABLE',
      'the stream is trimmed faster than its state can be computed; retry',
    );
  }

  async #reduce(reduction: Reduction, end: End): Promise<SavedState> {
    const { path, reducer, stream } = reduction;
    const key = `${this.#revision} ${reducer.version} ${stream.id} ${path}`;
    const cached = this.#cache.get(key)?.value;
    if (cached?.offset === end.offset) return cached;
    const isUsable =
      cached !== undefined && cached.position >= stream.start && cached.position < end.position;
    let saved: SavedState;
    try {
      saved = await this.#advance(reduction, isUsable ? cached : startOf(reduction), end.position);
    } catch (error) {
      // The cached state may belong to a lost history.
      if (hasCode(error, 'HISTORY_CHANGED')) this.#cache.set(key, undefined);
      throw error;
    }
    const length = saved.state.length + (saved.exact?.length ?? 0);
    const { position, offset } = end;
    if (position === stream.tail || position > (cached?.position ?? 0))
      this.#cache.set(key, new DecodedJson({ ...saved, position, offset }, length));
    return saved;
  }

  async #advance(reduction: Reduction, start: Progress, to: number): Promise<SavedState> {
    if (start.position === to) return start;
    const { path, reducer, stream } = reduction;
    let state = loadState(start);
    const id = offsetIdAt(stream, to);
    const request = { path, id, tail: to, previous: '', bytesMax: turnBytesMax };
    for (let { position: from, offset: seen } = start; from < to;) {
      if (from > start.position) await new Promise<void>((resolve) => this.#clock.soon(resolve));
      const page = await this.#perform('page', { ...request, from, seen, mode: 'now' });
      const text = asArray(page.bytes.subarray(0, to - from)).toString();
      const messages = JSON.parse(text) as unknown[];
      guarded(path, () => {
        for (const message of messages) state = synchronous(reducer.reduce(state, message));
      });
      ({ position: from, offset: seen } = page);
    }
    return guarded(path, () => saveState(state));
  }
}

function startOf({ path, prefix, reducer, stream, saved, firstOffset }: Reduction): Progress {
  if (stream.start === 0)
    return { position: 0, offset: firstOffset, state: encodeState(reducer.initial) };
  if (saved?.prefix !== prefix)
    throw failed(path, `its history was trimmed without the reducer for '${prefix}'`);
  if (saved.version === reducer.version) return saved;
  const versions = `its state was saved by reducer version ${saved.version}, and this gateway has version ${reducer.version}`;
  if (saved.version > reducer.version)
    throw new Rejected(
      'UNAVAILABLE',
      `cannot reduce the stream: ${versions}; retry on an upgraded gateway`,
    );
  if (reducer.migrate === undefined) throw failed(path, `${versions}; add migrate to the reducer`);
  const migrate = (): unknown => reducer.migrate?.(loadState(saved), saved.version);
  return {
    position: saved.position,
    offset: saved.offset,
    ...guarded(path, () => saveState(synchronous(migrate()))),
  };
}

function sourceOf(reducers: ReadonlyMap<string, Reducer | null>): string {
  return JSON.stringify([...reducers], (_, value: unknown) =>
    typeof value === 'function' ? String(value) : value,
  );
}

function longestPrefix(prefixes: readonly string[], path: string): string | undefined {
  const name = canonicalName(path);
  return prefixes
    .filter((prefix) => name.startsWith(prefix))
    .sort()
    .at(-1);
}

function synchronous(result: unknown): unknown {
  if (!(result instanceof Promise)) return result;
  // An unhandled rejection would end the process.
  result.catch(() => {});
  throw new TypeError('a reducer must not be asynchronous');
}

/** The application's error is only the cause, because HTTP clients receive the message. */
function guarded<Result>(path: string, run: () => Result): Result {
  try {
    return run();
  } catch (cause) {
    throw failed(
      path,
      'the reducer threw or returned an invalid state; see the cause or the server log',
      cause,
    );
  }
}

function failed(path: string, reason: string, cause?: unknown): LogLogError {
  return new LogLogError('REDUCER_FAILED', `cannot reduce stream ${path}: ${reason}`, { cause });
}
