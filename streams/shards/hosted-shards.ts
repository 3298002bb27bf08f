/** Runs a gateway for each shard that has a replica on this node, and follows the moves of their logs. */
import { deferred, Scope, sleep, timeoutMsMax, untilAborted } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { opening } from '../../machine/machine-options.js';
import type { StateDisk } from '../../machine/store/state-disk.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { LogInfo } from '../../proto/logs.js';
import type { Gateway } from '../service/gateway.js';
import type { GatewaySettings } from '../service/open-gateway.js';
import { openGateway } from '../service/open-gateway.js';
import type { Perform } from '../service/operations.js';
import { performOn } from '../service/operations.js';

const pollMs = 500;
const retryMs = 5000;

/** For the store and for tiered data, per shard: a node may have 32 of them. */
const cacheBytes = 4 * 2 ** 20;

/** Where the stores of shards are kept, by log id. */
export interface ShardDisks {
  open(id: string, owner: string): Promise<StateDisk>;
  remove(id: string): Promise<void>;
}

export interface ShardHost extends GatewaySettings {
  readonly client: Client;
  readonly node: string;
  /** Undefined for stores in memory. */
  readonly disks: ShardDisks | undefined;
  readonly closing: AbortSignal;
}

export class HostedShards {
  readonly #host: ShardHost;
  /** By log name, once they have caught up. */
  readonly #serving = new Map<string, Perform>();
  /** By log id, until their stores are closed. */
  readonly #running = new Map<string, { readonly scope: Scope; readonly ended: Promise<void> }>();
  /** Ids of logs that are known to have no store here. */
  readonly #absent = new Set<string>();
  #logs: readonly string[] = [];
  #polling: Promise<void> | undefined;

  constructor(host: ShardHost) {
    this.#host = host;
  }

  get(log: string): Perform | undefined {
    return this.#serving.get(log);
  }

  /** The logs of all routes. Without any, nothing runs in the background. */
  setLogs(logs: readonly string[]): void {
    this.#logs = logs;
    if (logs.length > 0) this.#polling ??= this.#poll();
  }

  /** Resolves after `closing` is aborted, when all stores are closed. */
  async closed(): Promise<void> {
    await this.#polling;
    await Promise.all([...this.#running.values()].map(({ ended }) => ended));
  }

  async #poll(): Promise<void> {
    const { client, closing } = this.#host;
    while (!closing.aborted) {
      try {
        const { logs } = await client.logs.list({ linearizable: false, signal: closing });
        await this.#reconcile(logs.filter(({ name }) => this.#logs.includes(name)));
        await sleep(client.environment.clock, pollMs, closing);
      } catch (error) {
        await this.#pauseAfter(error, closing);
      }
    }
  }

  async #reconcile(logs: readonly LogInfo[]): Promise<void> {
    const { node, disks } = this.#host;
    const local = logs.filter(({ replicas }) => replicas.some((replica) => replica.node === node));
    for (const [id, { scope }] of this.#running) {
      if (!local.some((log) => log.id === id))
        scope.abort(new LogLogError('CLOSED', 'the shard has moved'));
    }
    for (const { name, id } of local)
      if (id !== undefined && !this.#running.has(id)) this.#start(name, id);
    for (const { id, state, leader } of logs) {
      // Unless other nodes serve the shard, this store may be its last copy: a restored catalogue can predate a move.
      if (state !== 'ready' || leader === undefined) continue;
      if (
        id === undefined ||
        this.#running.has(id) ||
        this.#absent.has(id) ||
        local.some((log) => log.id === id)
      )
        continue;
      await disks?.remove(id);
      this.#absent.add(id);
    }
  }

  #start(log: string, id: string): void {
    const { client, closing } = this.#host;
    const scope = new Scope(client.environment.clock, 'the shard', {}, closing);
    const ended = this.#run(log, id, scope)
      .catch((error: unknown) => this.#pauseAfter(error, scope.signal, log))
      .finally(() => {
        scope.end();
        this.#running.delete(id);
      });
    this.#absent.delete(id);
    this.#running.set(id, { scope, ended });
  }

  async #run(log: string, id: string, scope: Scope): Promise<void> {
    const { signal } = scope;
    const { disks, logger, hotBytes, neighbors } = this.#host;
    const client = this.#host.client[internal].openLog(log);
    const settings = {
      logger,
      neighbors,
      cacheBytes,
      hotBytes: Math.ceil(hotBytes / this.#logs.length),
    };
    try {
      const gateway = await openGateway(client, settings, {
        store: async (owner) =>
          KeyValueStore.open((await disks?.open(id, owner)) ?? null, cacheBytes),
        // Loading takes as long as the shard is large. Other replicas serve it meanwhile.
        [opening]: { signal, timeoutMs: timeoutMsMax },
        ...(logger !== undefined && { logger }),
      });
      await this.#serve(log, gateway, signal);
      await gateway.close();
    } finally {
      await client.close({ timeoutMs: 0 });
    }
  }

  /** After a move, writes in progress complete through the other replicas, so that their outcome is known. */
  async #serve(log: string, gateway: Gateway, signal: AbortSignal): Promise<void> {
    const perform = performOn(gateway);
    const drained = deferred<void>();
    let active = 0;
    this.#serving.set(log, (name, request, cancel, origin) => {
      active += 1;
      return perform(name, request, cancel, origin).finally(() => {
        active -= 1;
        if (active === 0 && signal.aborted) drained.resolve();
      });
    });
    await untilAborted(deferred().promise, signal).catch(() => {});
    this.#serving.delete(log);
    gateway.parts.watchers.close();
    if (active > 0) await untilAborted(drained.promise, this.#host.closing).catch(() => {});
  }

  async #pauseAfter(error: unknown, signal: AbortSignal, log?: string): Promise<void> {
    if (signal.aborted) return;
    const { client, logger } = this.#host;
    const { code, message } = asLogLogError(error);
    logger?.warn({ log, code, reason: message }, 'cannot open stream shard; retrying');
    await sleep(client.environment.clock, retryMs, signal).catch(() => {});
  }
}
