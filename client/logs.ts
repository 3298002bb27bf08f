/** `client.logs`: the administration of named logs. */
import type { OptionTypes } from '../common/option-types.js';
import { checkLengths, checkOptions, optionTypes, shown } from '../common/option-types.js';
import { LogLogError } from '../proto/errors.js';
import type { ListLogsReply, LogInfo, LogRetention } from '../proto/logs.js';
import { allLogs } from '../proto/logs.js';
import type { CallOptions, Within } from '../common/call-scope.js';
import { callOptionTypes, timeoutMsMax } from '../common/call-scope.js';
import type { Route } from './calls.js';
import { routeTo } from './calls.js';
import { changeLog, createLog, deleteLog, findLog, listLogs, moveCompleted } from './catalogue.js';
import type { ClusterView } from './cluster/cluster-view.js';

/** Options of `logs.create`. */
export interface CreateLogOptions extends CallOptions {
  /**
   * The number of replicas: 1, 3 or 5. The default is 3, or 1 in a cluster of fewer than three nodes. When `open` grows a
   * single node to a cluster, it also replicates the existing logs.
   */
  readonly replicaCount?: number;
  /**
   * The IDs of the nodes to hold the replicas. By default, the reachable nodes with the fewest replicas are chosen, in
   * different zones.
   */
  readonly nodes?: readonly string[];
  /** The log's size and age limits. By default, it keeps every entry. */
  readonly retention?: LogRetention;
}

/** Options of `logs.move`. */
export interface MoveLogOptions extends CallOptions {
  /** Called repeatedly while the log is being copied. */
  readonly onProgress?: (log: LogInfo) => void;
}

/** Options of `logs.adopt`. */
export interface AdoptLogOptions extends MoveLogOptions {
  /** Abandons the log that has the same name, including any entries that the adopted replica lacks. */
  readonly replace?: boolean;
}

const positiveInteger = {
  what: 'a positive integer',
  accepts: (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) > 0,
};
const nodeList = {
  what: 'a non-empty array of node ids',
  accepts: (value: unknown): boolean =>
    Array.isArray(value) && value.length > 0 && value.every((id) => typeof id === 'string'),
};
const retentionTypes: OptionTypes<LogRetention> = {
  retainBytes: positiveInteger,
  retainAgeMs: positiveInteger,
  archiveRetainAgeMs: positiveInteger,
};
const createTypes: OptionTypes<CreateLogOptions> = {
  replicaCount: positiveInteger,
  nodes: nodeList,
  retention: optionTypes.object,
  ...callOptionTypes,
};
const moveTypes: OptionTypes<MoveLogOptions> = {
  onProgress: optionTypes.callback,
  ...callOptionTypes,
};

/**
 * Creates, lists, moves and deletes named logs. Changes need the `admin` permission and a quorum of the
 * default log.
 *
 * ```js
 * await client.logs.create('orders');
 * await client.log('orders').append('order 17');
 * ```
 */
export class Logs {
  readonly #root: ClusterView;
  readonly #within: Within;
  readonly #onBound: (name: string, id: string | undefined) => void;

  /** `onBound` receives the id that a name has after a change; undefined after a deletion. */
  constructor(
    root: ClusterView,
    within: Within,
    onBound: (name: string, id: string | undefined) => void,
  ) {
    this.#root = root;
    this.#within = within;
    this.#onBound = onBound;
  }

  /**
   * Creates a named log, and resolves when it accepts appends. If the log already exists, the call returns it, or
   * rejects with CHANGE_REJECTED if its settings conflict with the options.
   *
   * ```js
   * const { nodes } = await client.logs.create('clicks', { retention: { retainBytes: 10e9 } });
   * console.log(`the replicas are on ${nodes.join(', ')}`);
   * ```
   */
  async create(name: string, options: CreateLogOptions = {}): Promise<LogInfo> {
    checkOptions('create', options, createTypes);
    checkLengths('create', options.nodes ?? []);
    checkOptions('retention', options.retention ?? {}, retentionTypes);
    const { timeoutMs, signal, ...settings } = options;
    const log = await this.#within('creating the log', { timeoutMs, signal }, (aborted) =>
      createLog(this.#root, { name, ...settings }, aborted),
    );
    this.#onBound(name, log.id);
    return log;
  }

  /**
   * Lists the named logs that this client has permission to use, and the nodes of the cluster. With `linearizable:
   * false`, the call needs no quorum, but the result may be stale.
   *
   * ```js
   * const { logs } = await client.logs.list();
   * for (const { name, leader } of logs) console.log(`${name} is led by ${leader}`);
   * ```
   */
  async list(options: CallOptions & { linearizable?: boolean } = {}): Promise<ListLogsReply> {
    checkOptions('list', options, { linearizable: optionTypes.flag, ...callOptionTypes });
    const { localNode } = this.#root.environment;
    const isUsable = localNode !== undefined && !this.#root.health.avoids(localNode);
    const own = isUsable ? localNode : undefined;
    const route: Route = options.linearizable === false ? routeTo(own) : { type: 'leader' };
    return this.#within('listing the logs', options, (signal) =>
      listLogs(this.#root, route, signal),
    );
  }

  /**
   * Replaces all retention settings of a log. `{}` keeps every entry.
   *
   * ```js
   * await client.logs.create('clicks');
   * await client.logs.retain('clicks', { retainAgeMs: 7 * 24 * 3600 * 1000 });
   * ```
   */
  async retain(name: string, retention: LogRetention, options: CallOptions = {}): Promise<LogInfo> {
    checkOptions('retention', retention, retentionTypes);
    checkOptions('retain', options, callOptionTypes);
    return this.#within('changing the retention', options, async (signal) => {
      const { key, retention: previous } = await findLog(this.#root, name, signal);
      const log = await changeLog(this.#root, { type: 'retain', key, retention }, signal);
      this.#warnOfRemovedLimits(log, previous);
      return log;
    });
  }

  /**
   * Moves a log to 1, 3 or 5 nodes while it stays in use, and resolves when that is complete. There is no
   * timeout by default. The move continues if the call ends early.
   *
   * ```js
   * await client.logs.create('drafts', { nodes: ['n1'] });
   * await client.logs.move('drafts', ['n2']);
   * ```
   */
  async move(
    name: string,
    nodes: readonly string[],
    options: MoveLogOptions = {},
  ): Promise<LogInfo> {
    checkOptions('move', { nodes }, { nodes: nodeList }, ['nodes']);
    checkLengths('move', nodes);
    checkOptions('move', options, moveTypes);
    return this.#untilMoved('moving the log', options, async (signal) => {
      const { key } = await findLog(this.#root, name, signal);
      return changeLog(this.#root, { type: 'move', key, nodes }, signal);
    });
  }

  /**
   * Registers a restored or recovered replica, and resolves when it has been copied to the log's other
   * nodes. There is no timeout by default.
   *
   * ```js
   * const [replica] = (await client.logs.list()).unregistered;
   * if (replica !== undefined) await client.logs.adopt(replica.key);
   * ```
   */
  async adopt(key: string, options: AdoptLogOptions = {}): Promise<LogInfo> {
    checkOptions('adopt', options, { replace: optionTypes.flag, ...moveTypes });
    const log = await this.#untilMoved('adopting the log', options, async (signal) => {
      const list = await listLogs(this.#root, { type: 'leader' }, signal);
      const logs = allLogs(list);
      const replica = [...logs, ...list.unregistered].find((each) => each.key === key);
      if (replica === undefined) {
        const message = `no running node has a replica with the key ${shown(key)}; see 'loglog logs list'`;
        throw new LogLogError('UNKNOWN_LOG', message);
      }
      const other = logs.find((each) => each.name === replica.name && each.key !== key);
      const replaced = options.replace === true && other !== undefined && { replaces: other.key };
      return changeLog(this.#root, { type: 'adopt', key, ...replaced }, signal);
    });
    this.#onBound(log.name, log.id);
    return log;
  }

  /**
   * Deletes a log and its entries permanently. Its writers and readers fail with UNKNOWN_LOG.
   *
   * ```js
   * await client.logs.create('scratch');
   * await client.logs.delete('scratch');
   * ```
   */
  async delete(name: string, options: CallOptions = {}): Promise<void> {
    checkOptions('delete', options, callOptionTypes);
    await this.#within('deleting the log', options, (signal) =>
      deleteLog(this.#root, name, undefined, signal),
    );
    this.#onBound(name, undefined);
  }

  /** A call that sets one limit and omits another was probably meant as an update. One that only omits limits was not. */
  #warnOfRemovedLimits({ name, retention }: LogInfo, previous: LogRetention): void {
    const limits = Object.keys(retentionTypes) as (keyof LogRetention)[];
    const changed = limits.filter((limit) => retention[limit] !== previous[limit]);
    const removed = changed.filter((limit) => retention[limit] === undefined);
    if (removed.length === 0 || removed.length === changed.length) return;
    const { logger, localLogger } = this.#root.environment;
    (logger ?? localLogger)?.warn(
      { log: name, removed: Object.fromEntries(removed.map((limit) => [limit, previous[limit]])) },
      'logs.retain has removed the limits that the call omitted; to keep them, call it again with all limits',
    );
  }

  /** Starting has the default timeout of a call. Only the copying may take any time. */
  #untilMoved(
    what: string,
    options: MoveLogOptions,
    start: (signal: AbortSignal) => Promise<LogInfo>,
  ): Promise<LogInfo> {
    const { timeoutMs = timeoutMsMax, signal, onProgress } = options;
    return this.#within(what, { timeoutMs, signal }, async (aborted) =>
      moveCompleted(this.#root, await this.#within(what, options, start), onProgress, aborted),
    );
  }
}
