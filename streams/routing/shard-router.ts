/** Sends each operation to the log that has its stream, and merges listings. */
import { hasCode, Rejected } from '../state/rejected.js';
import { logsUnder, shardOf } from '../state/routes.js';
import type { ListRequest, StreamList } from '../service/lookup-operations.js';
import type { Operation, Perform, RequestOf, ResultOf } from '../service/operations.js';
import { isWrite } from '../service/operations.js';
import type { Route } from '../state/stream-command.js';
import type { Forwarder } from './forwarder.js';

export class ShardRouter {
  /** May lack the newest routes. */
  routes: readonly Route[] = [];
  readonly #root: Perform;
  readonly #forwarder: Forwarder;
  #hasRoutes: boolean;
  /** Shared by the calls that arrive before the first routes. */
  #firstRefresh: Promise<readonly Route[]> | undefined;

  /** `root` is the local gateway of the reserved log. If there is one, the caller keeps `routes` current. */
  constructor(root: Perform | undefined, forwarder: Forwarder) {
    this.#hasRoutes = root !== undefined;
    this.#root =
      root ?? ((name, request, signal) => forwarder.perform(undefined, name, request, signal));
    this.#forwarder = forwarder;
  }

  readonly perform: Perform = async <Name extends Operation>(
    name: Name,
    request: RequestOf<Name>,
    signal?: AbortSignal,
  ): Promise<ResultOf<Name>> => {
    if (name === 'list') return (await this.#list(request as ListRequest)) as ResultOf<Name>;
    if (name === 'spellings')
      return (await this.#spellings(request as RequestOf<'spellings'>)) as ResultOf<Name>;
    // A misdirected write is rejected only after its payload has been stored in the reserved log.
    if (!this.#hasRoutes && isWrite(name)) await this.#loadRoutes();
    for (;;) {
      const log = this.#logOf(name, request);
      if (log !== undefined) return await this.#forwarder.perform(log, name, request, signal);
      try {
        return await this.#root(name, request, signal);
      } catch (error) {
        if (!hasCode(error, 'MISDIRECTED')) throw error;
        await this.refresh();
      }
    }
  };

  /** Runs an operation that names no stream on one log: a shard, or the reserved log if undefined. */
  on(log: string | undefined): Perform {
    if (log === undefined) return this.#root;
    return (name, request, signal) => this.#forwarder.perform(log, name, request, signal);
  }

  /** Resolves with every route that was added before the call. */
  async refresh(): Promise<readonly Route[]> {
    const { routes } = await this.#root('layout', {});
    this.routes = routes;
    this.#hasRoutes = true;
    return routes;
  }

  /** Needs no quorum if this process follows the reserved log, but may then lack the newest routes. */
  async knownRoutes(): Promise<readonly Route[]> {
    return this.#hasRoutes ? this.routes : this.#loadRoutes();
  }

  #loadRoutes(): Promise<readonly Route[]> {
    return (this.#firstRefresh ??= this.refresh().finally(() => (this.#firstRefresh = undefined)));
  }

  #logOf(name: Operation, request: object): string | undefined {
    if (this.routes.length === 0 || !('path' in request)) return undefined;
    const shard = shardOf(this.routes, String(request.path));
    if (name === 'appendAll') this.#checkOneShard(request as RequestOf<'appendAll'>);
    const source = name === 'create' ? (request as RequestOf<'create'>).command.source : undefined;
    if (source === undefined || shardOf(this.routes, source)?.key === shard?.key) return shard?.log;
    throw new Rejected(
      'STREAM_CONFLICT',
      `a fork must have the same shard key as its source; use a path such as ${source}/copy`,
    );
  }

  /** Two shard keys share a log only by chance, so they are refused in any case. */
  #checkOneShard({ path, items }: RequestOf<'appendAll'>): void {
    const key = shardOf(this.routes, path)?.key;
    const other = items.find((item) => shardOf(this.routes, item.path)?.key !== key);
    if (other === undefined) return;
    throw new Rejected(
      'INVALID_ARGUMENT',
      `appendAll cannot span shards, and ${path} and ${other.path} do not have the same shard key; use paths that share the segment after the sharded prefix, or that are not sharded`,
    );
  }

  async #spellings(request: RequestOf<'spellings'>): Promise<ResultOf<'spellings'>> {
    const results = await this.#gather(request.prefix, 'spellings', request);
    return { prefixes: [...new Set(results.flatMap(({ prefixes }) => prefixes))] };
  }

  async #list(request: ListRequest): Promise<StreamList> {
    const {
      prefixes: [prefix = ''],
      limit,
    } = request;
    const pages = await this.#gather(prefix, 'list', request);
    // Beyond the end of the shortest incomplete page, streams may be missing.
    const [end] = pages.flatMap(({ after }) => after ?? []).sort();
    const streams = pages
      .flatMap((page) => page.streams)
      .filter(({ path }) => end === undefined || path <= end)
      .sort((a, b) => (a.path < b.path ? -1 : 1));
    return { streams: streams.slice(0, limit), after: streams[limit - 1]?.path ?? end };
  }

  /** The results of all logs that may have streams under the prefix. */
  async #gather<Name extends Operation>(
    prefix: string,
    name: Name,
    request: RequestOf<Name>,
  ): Promise<ResultOf<Name>[]> {
    const ofShards = (routes: readonly Route[]): Promise<ResultOf<Name>[]> =>
      Promise.all(
        logsUnder(routes, prefix).map((log) => this.#forwarder.perform(log, name, request)),
      );
    if (shardOf(this.routes, prefix) !== undefined) return ofShards(this.routes);
    const [own, others] = await Promise.all([
      this.#root(name, request),
      this.refresh().then(ofShards),
    ]);
    return [own, ...others];
  }
}
