/** The options of `Streams.open`, and those of its HTTP handlers. */
import type { Logger } from '../common/logger.js';
import type { OptionTypes } from '../common/option-types.js';
import { checkOptions, optionTypes } from '../common/option-types.js';
import type { Permission, StreamAccess } from './http/http-context.js';
import type { Mount } from './http/http.js';
import { checkOrigins } from './http/origins.js';
import type { Reducer } from './service/reducer.js';

/** Options of `Streams.open`. `States` maps each reducer's prefix to the type of its state. */
export interface StreamsOptions<States = Record<string, unknown>> {
  /**
   * The directory in which this process stores the streams. With a node, the default is `streams` in its data
   * directory. With a client, the default is null, which keeps the streams in memory and rebuilds them from the log
   * after a restart.
   */
  readonly directory?: string | null;
  /**
   * Whether this process keeps a replica of the streams; true by default. With false, it forwards every call to the
   * nodes that serve streams.
   */
  readonly replica?: boolean;
  /** Authorizes every HTTP request, whether or not the stream exists. `handler` and `fetch` require it. */
  readonly authorize?: (access: StreamAccess) => Permission | Promise<Permission>;
  /** How long a long poll waits for new data, in milliseconds; 20 s by default. */
  readonly longPollMs?: number;
  /**
   * A catch-up response ends with the append that reaches this size, and the client continues at `Stream-Next-Offset`.
   * 256 MiB by default; `Infinity` for no limit. Server memory does not depend on it.
   */
  readonly catchUpBytesMax?: number;
  /** With tiering, the bytes of stream data to keep locally; 128 MiB by default. Older data is read from the archive. */
  readonly hotBytes?: number;
  /** Reducers for JSON streams, by path prefix; the longest prefix applies. See `state`. */
  readonly reducers?: { readonly [Prefix in keyof States]: Reducer<States[Prefix]> | null };
  /**
   * Keeps the store, instead of rebuilding it, after the restore or recovery that started this lineage. This is safe
   * only if no write was lost.
   */
  readonly acceptLineage?: number;
  /** Logger for failed requests and for the state machine behind the streams; by default that of the node. */
  readonly logger?: Logger;
}

export const streamsOptionTypes: OptionTypes<StreamsOptions> = {
  directory: {
    what: 'a string or null',
    accepts: (value) => value === null || typeof value === 'string',
  },
  replica: optionTypes.flag,
  authorize: optionTypes.callback,
  longPollMs: optionTypes.milliseconds,
  acceptLineage: optionTypes.number,
  catchUpBytesMax: optionTypes.limit,
  hotBytes: optionTypes.limit,
  reducers: optionTypes.object,
  logger: optionTypes.object,
};

/** Options of `streams.handler` and `streams.fetch`. */
export interface HandlerOptions {
  /** The URL path under which the streams are served; `/v1/stream` by default. */
  readonly base?: string;
  /**
   * Other origins whose pages may use the streams, with credentials: `['https://app.example.com']`. `'*'` allows all
   * origins without credentials. By default, only the same origin is allowed, and those that CORS middleware in front
   * of `handler` has allowed.
   */
  readonly origins?: '*' | readonly string[];
}

const handlerOptionTypes: OptionTypes<HandlerOptions> = {
  base: optionTypes.text,
  origins: {
    what: "'*' or an array of origins",
    accepts: (value) => value === '*' || Array.isArray(value),
  },
};

export function mountOf(call: string, options: HandlerOptions): Mount {
  checkOptions(call, options, handlerOptionTypes);
  const { base = '/v1/stream', origins } = options;
  return { base: base.replace(/\/+$/, ''), origins: origins && checkOrigins(origins) };
}
