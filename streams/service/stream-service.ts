/**
 * What the HTTP handlers and the direct calls are built on. It connects the gateway of the reserved log, the shards on
 * this node and the forwarding to other nodes, and has the steps that combine several operations.
 */
import type { CallOptions } from '../../common/call-scope.js';
import { Scope } from '../../common/call-scope.js';
import { internal } from '../../client/internal.js';
import type { Client } from '../../client/client.js';
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { isPlainName } from '../../common/stream-names.js';
import type { AwakeTime } from '../../host/awake-time.js';
import { erasureHandler } from '../../host/erasure.js';
import { Host } from '../../host/host.js';
import { hostsOf } from '../../host/router.js';
import type { MachineLog } from '../../machine/machine.js';
import { erasureServices } from '../../proto/erasure.js';
import { LogLogError } from '../../proto/errors.js';
import { machineLogName } from '../../proto/machine-log.js';
import { feedSamplesService } from '../../proto/relay.js';
import type { Place } from './append-lane.js';
import { Forwarder } from '../routing/forwarder.js';
import type { ShardSettings } from '../shards/hosted-shards.js';
import { HostedShards } from '../shards/hosted-shards.js';
import { RelayClient } from '../routing/relay-client.js';
import { streamsService } from '../routing/relay-frames.js';
import { relayHandler } from '../routing/relay-server.js';
import { ShardRouter } from '../routing/shard-router.js';
import { schedulesPrefix, ticksPath } from '../state/groups.js';
import { isPrivate } from '../state/private-streams.js';
import type { Written } from '../state/rejected.js';
import { Rejected } from '../state/rejected.js';
import { routesIn, routesKey } from '../state/routes.js';
import type { AppendCommand } from '../state/stream-command.js';
import { Followers } from './followers.js';
import type { AtPath, Gateway } from './gateway.js';
import { holdMs } from './gateway.js';
import type { Hosted, Operation, Perform } from './operations.js';
import { isWrite } from './operations.js';
import type { Reducer } from './reducer.js';
import { Reductions } from './reductions.js';
import type { RootOptions } from './root-replica.js';
import { RootReplica } from './root-replica.js';
import { erasableStreams } from './stream-erasure.js';
import { StreamOrder } from './stream-order.js';

const drainPollMs = 5;

/** A process should exit within 5 s. Applications with longer handlers close their workers first. */
const workersCloseMs = 1000;

export interface ServiceSettings extends ShardSettings {
  readonly logger: Logger | undefined;
  /** The host that owns the streams, and closes them. By default they run on a private one. */
  readonly host?: Host | undefined;
  /** The options of the reserved log's gateway. Without them, every operation is forwarded. */
  readonly root: RootOptions | undefined;
  readonly reducers?: ReadonlyMap<string, Reducer | null>;
  /** See `ThreadLimits`. */
  readonly readers?: Int32Array | undefined;
}

export class StreamService {
  readonly host: Host;
  readonly client: Client;
  readonly router: ShardRouter;
  /** For direct calls. HTTP requests come from independent clients. */
  readonly order: StreamOrder;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly awake: AwakeTime;
  /** The live readers of HTTP requests. A signal ends them, and their clients resume elsewhere. */
  readonly followers: Followers;
  /** The application's own live readers, which outlast a signal. */
  readonly ownFollowers: Followers;
  /** Reads that continue until the streams are closed, such as those that end at the tail. */
  readonly lastingReads: Followers;
  readonly reductions: Reductions;
  readonly logger: Logger | undefined;
  /** The running workers. They are closed before the stores. */
  readonly workers = new Set<{ close(options: CallOptions): Promise<void> }>();
  readonly #scope: Scope;
  readonly #root: RootReplica | undefined;
  /** Whether the host was created for these streams alone, and is closed with them. */
  readonly #hasPrivateHost: boolean;
  #shards: HostedShards | undefined;
  #writes = 0;

  /** Leaves nothing open if it fails. */
  static async open(log: MachineLog, settings: ServiceSettings): Promise<StreamService> {
    const service = new StreamService(settings.host ?? new Host(log, settings.logger), settings);
    try {
      await service.#replicate(settings);
      settings.host?.onClose(() => service.close());
      await service.reductions.bind();
      return service;
    } catch (error) {
      await service.close().catch(() => undefined);
      throw error;
    }
  }

  private constructor(host: Host, settings: ServiceSettings) {
    const { root, hotBytes, readers = new Int32Array(1), reducers = new Map() } = settings;
    this.#hasPrivateHost = settings.host === undefined;
    this.host = host;
    this.client = host.client;
    ({ clock: this.clock, random: this.random } = host.client.environment);
    this.logger = host.logger;
    this.#scope = new Scope(this.clock, 'the streams', {});
    this.order = new StreamOrder(this.clock);
    const forwarder = new Forwarder(host.client, this.#hosted, this.closing);
    this.awake = forwarder.relay.router.caller.awake;
    const onOpened = (gateway: Gateway, isFirstUse: boolean): void => {
      // The known routes remain valid while the machine is stopped.
      this.#followRoutes(gateway).catch(() => {});
      if (isFirstUse) void startOtherHosts(host, this.closing);
    };
    this.#root = root && new RootReplica(host, hotBytes, root, onOpened);
    this.router = new ShardRouter(this.#root?.perform, forwarder);
    this.followers = new Followers(this.router.perform, this.clock, readers);
    this.ownFollowers = new Followers(this.router.perform, this.clock, readers);
    this.lastingReads = new Followers(this.router.perform, this.clock);
    const { memoryLimitBytes } = host.client.environment;
    this.reductions = new Reductions(this.router.perform, this.clock, reducers, memoryLimitBytes);
  }

  /** The gateway of the reserved log, if this thread has one and it is open. */
  get gateway(): Gateway | undefined {
    return this.#root?.gateway;
  }

  /** False if every operation is forwarded. */
  get hasReplica(): boolean {
    return this.#root !== undefined;
  }

  async #replicate(settings: ShardSettings): Promise<void> {
    const { host } = this;
    if (this.#root === undefined) return;
    await this.#root.open();
    if (host.node !== undefined) this.#shards = new HostedShards(host, settings);
    this.#shards?.setLogs(this.router.routes.flatMap(({ logs }) => logs));
    host.serve(streamsService, relayHandler(this.#hosted));
    host.serve(feedSamplesService, async () =>
      Buffer.from(JSON.stringify((await this.perform('feeds', {})).feeds)),
    );
    const findErasable = erasureHandler(async (log) => {
      // Only the replica of the reserved log knows which shards to open.
      const root = await this.#root?.gatewayIfUsed();
      const gateway = log === machineLogName ? root : await this.#shards?.gateway(log);
      return gateway && erasableStreams(gateway);
    });
    host.serve(erasureServices.streams, findErasable);
  }

  readonly #hosted: Hosted = (log) => {
    if (log === undefined) return this.#root?.perform;
    const shard = this.#shards?.get(log);
    // Only the replica of the reserved log knows which shards to open.
    if (shard === undefined) void this.#root?.startIfUsed();
    return shard;
  };

  /** Refuses to change the stream of a schedule, whose own writes go to the router. */
  readonly perform: Perform = (name, request, signal) => {
    if (!isWrite(name)) return this.router.perform(name, request, signal);
    if (changesData(name) && isTicksPath((request as AtPath).path))
      return Promise.reject(reservedForSchedules());
    const result = this.router.perform(name, request, signal);
    this.#writes += 1;
    result.then(this.#onWritten, this.#onWritten);
    return result;
  };

  /** Aborted when the streams are closed. */
  get closing(): AbortSignal {
    return this.#scope.signal;
  }

  readonly #onWritten = (): void => void (this.#writes -= 1);

  /** Ends remote live readers and workers, and waits for the writes in progress, whose outcome would otherwise be unknown. */
  async drain(timeoutMs: number): Promise<void> {
    this.followers.close();
    await this.#closeWorkers();
    const endMs = this.clock.monotonicMs() + timeoutMs;
    while ((this.#writes > 0 || !this.order.isIdle) && this.clock.monotonicMs() < endMs)
      await new Promise<void>((resolve) => this.clock.after(drainPollMs, resolve));
  }

  #closeWorkers(): Promise<unknown> {
    return Promise.all([...this.workers].map((each) => each.close({ timeoutMs: workersCloseMs })));
  }

  /** Ends live readers, workers and pipes, and closes a private host with its stores. */
  async close(): Promise<void> {
    this.followers.close();
    this.ownFollowers.close();
    if (this.workers.size > 0) await this.#closeWorkers();
    this.#scope.abort(new LogLogError('CLOSED', 'the streams are closed'));
    this.lastingReads.close();
    if (this.#hasPrivateHost) await this.host.close();
  }

  async #followRoutes({ parts: { machine } }: Gateway): Promise<void> {
    for await (const _ of machine[internal].watchUntilClosed({ prefix: routesKey })) {
      this.router.routes = routesIn(machine.store);
      this.#shards?.setLogs(this.router.routes.flatMap(({ logs }) => logs));
    }
  }

  /** The path under which the stream with this name is stored, or would be. */
  async resolve(path: string): Promise<string> {
    return isPlainName(path) ? path : (await this.perform('resolve', { path })).path;
  }

  append(command: AppendCommand, bytes: Buffer, place?: Place): Promise<Written> {
    const { path, trimBefore } = command;
    const request = { path, command, bytes, place };
    // `drain` waits for the turn of a direct call, so this one need not be counted as a write in progress.
    if (place !== undefined && !isTicksPath(path)) return this.router.perform('append', request);
    if (trimBefore === undefined) return this.perform('append', request);
    return this.reductions
      .prepareTrim(path, trimBefore)
      .then(() => this.perform('append', request));
  }

  /** Section 6 of the protocol reserves `__ds`. Streams that an earlier release created under a reserved prefix remain usable. */
  async checkNotReserved(path: string): Promise<void> {
    const isSchedules = path.startsWith(schedulesPrefix) && !isPrivate(path);
    if (!isSchedules && !/^__ds(\/|$)/.test(path)) return;
    if ((await this.perform('find', { path })).stream !== undefined) return;
    if (isSchedules) throw reservedForSchedules();
    throw new Rejected(
      'RESERVED_PATH',
      'the prefix __ds is reserved for subscriptions, which this server does not implement; use another path for streams',
    );
  }

  /** Throws unless the application may append to the stream, or with `isFirst` create it. */
  async checkWritable(path: string, isFirst: boolean): Promise<void> {
    if (isTicksPath(path)) throw reservedForSchedules();
    if (isFirst) await this.checkNotReserved(path);
  }

  /** Lets other work run between the pages of a long read. */
  nextTurn(): Promise<void> {
    return new Promise((resolve) => this.clock.soon(resolve));
  }
}

function changesData(name: Operation): boolean {
  return name === 'append' || name === 'create' || name === 'remove';
}

function isTicksPath(path: string): boolean {
  return (
    path.startsWith(schedulesPrefix) &&
    path === ticksPath(path.slice(schedulesPrefix.length).split('/', 1)[0] ?? '')
  );
}

function reservedForSchedules(): Rejected {
  return new Rejected(
    'INVALID_ARGUMENT',
    `the prefix ${schedulesPrefix} is reserved for schedules; use another path, or 'loglog groups delete' to delete a schedule`,
  );
}

/** Any read makes a host look for the machine. An impaired one finds it by polling. Never rejects. */
async function startOtherHosts({ client, node: own }: Host, signal: AbortSignal): Promise<void> {
  const listed = await client.logs.list({ linearizable: false, signal }).catch(() => undefined);
  // The reserved log may be new, so its view knows less about the nodes.
  const { health } = client[internal].view;
  const others = listed
    ? hostsOf(listed, streamsService).filter((node) => node !== own && !health.avoids(node))
    : [];
  if (others.length === 0) return;
  const relay = new RelayClient(client, signal);
  await Promise.allSettled(
    others.map((node) => relay.send({ log: undefined, node, timeoutMs: holdMs }, 'layout', {})),
  );
}
