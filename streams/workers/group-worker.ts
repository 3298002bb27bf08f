/** A member of a consumer group. It shares its slots among the logs that the group spans. */
import type { CallOptions } from '../../common/call-scope.js';
import { callOptionTypes, deferred, Scope, untilAborted } from '../../common/call-scope.js';
import { FailureLog } from '../../common/failure-log.js';
import { keepingAlive } from '../../common/keep-alive.js';
import { checkOptions } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import { callError } from '../api/call-errors.js';
import type { StreamService } from '../service/stream-service.js';
import type { GroupIdentity } from '../state/groups.js';
import { DeliveredAppend } from './delivery.js';
import type { LaneContext } from './lane.js';
import { Lane } from './lane.js';
import { handleLetter } from './late-letters.js';
import type { Lease } from './lease.js';
import type { Registered } from './registry.js';
import { identityOf } from './registry.js';
import { followGroup } from './registry-poll.js';
import type { ConsumeOptions, Delivery, StreamWorker } from './worker-options.js';

const defaults = { concurrency: 16, leaseMs: 30_000, attempts: 10, backoffMs: 1000 };
const closeTimeoutMsDefault = 30_000;

/** After their signals are aborted, how long `close` waits for handlers. The leases of the others expire. */
const abortGraceMs = 1000;

/** A log that has not answered a claim for so long no longer keeps its slots from the others. */
const reservationMs = 1000;

const messages = {
  worker: 'consumer group worker failed',
  handler: 'consumer group handler failed',
  suppressed: 'consumer group failures were suppressed',
};

export class GroupWorker implements StreamWorker {
  readonly #service: StreamService;
  readonly #context: LaneContext;
  readonly #concurrency: number;
  readonly #onError: ConsumeOptions['onError'];
  readonly #failures: FailureLog;
  readonly #scope: Scope;
  /** The lane that has waited longest for slots comes first. */
  readonly #lanes = new Map<string | undefined, Lane>();
  readonly #queue: { readonly lease: Lease; readonly run: () => Promise<void> }[] = [];
  readonly #drained = deferred<void>();
  #running = 0;
  #reserved = 0;
  /** Leases and claims in flight. */
  #suspects = 0;
  #isScheduled = false;
  #hasReportedExpiry = false;
  #closing: Promise<void> | undefined;

  constructor(
    service: StreamService,
    { group, logs }: Registered,
    options: ConsumeOptions,
    handler: (delivery: Delivery) => unknown,
  ) {
    const { clock, random } = service;
    const { concurrency = defaults.concurrency, leaseMs = defaults.leaseMs } = options;
    const { attempts = defaults.attempts, backoffMs = defaults.backoffMs } = options;
    this.#service = service;
    this.#concurrency = concurrency;
    this.#onError = options.onError;
    this.#scope = new Scope(clock, 'the worker', {}, service.closing);
    this.#scope.onAbort((reason) => this.#abortLeases(reason));
    const subject = { fields: { group: group.name }, messages };
    this.#failures = new FailureLog(service.logger ?? console, clock, subject, this.stopped);
    this.#context = {
      service,
      clock,
      random,
      handler: (delivery) =>
        DeliveredAppend.isLetter(delivery)
          ? handleLetter(service, delivery.offset, () => handler(delivery))
          : handler(delivery),
      onExpiringStream: (path) => group.trim && this.#warnOfExpiry(path),
      leaseMs,
      backoffMs,
      attemptsMax: Math.min(attempts, Number.MAX_SAFE_INTEGER),
      group: identityOf(group),
      worker: random.bytes(4).readUInt32LE(),
      keepsLetters: group.onFailure === 'skip',
      stopped: this.#scope.signal,
      isClosing: () => this.#closing !== undefined,
      canTakeSuspect: () => this.#suspects === 0,
      report: (error, delivery) => this.report(error, delivery),
      onChange: () => this.#dispatch(),
      onLease: (lease, run) => {
        if (lease.isSuspect) this.#suspects += 1;
        this.#queue.push({ lease, run });
      },
      onDeleted: (error) => this.#stop(error),
    };
    this.#warnIfSecondWorker();
    service.workers.add(this);
    this.#addLanes(logs);
    followGroup(service, {
      group,
      stopped: this.stopped,
      onLogs: (current) => this.#addLanes(current),
      onDeleted: (error) => this.#stop(error),
    });
  }

  get group(): GroupIdentity {
    return this.#context.group;
  }

  get stopped(): AbortSignal {
    return this.#scope.signal;
  }

  async close(options: CallOptions = {}): Promise<void> {
    checkOptions('close', options, callOptionTypes);
    const { timeoutMs = closeTimeoutMsDefault, signal } = options;
    // A later call can have a shorter timeout.
    const deadline = new Scope(this.#service.clock, 'close', { timeoutMs, signal });
    this.#closing ??= this.#drained.promise.then(() => {
      this.#scope.abort(new LogLogError('CLOSED', 'the worker is closed'));
      this.#service.workers.delete(this);
    });
    this.#dispatch();
    const closed = untilAborted(this.#closing, deadline.signal).catch(() => {
      if (this.#running > 0 && options.timeoutMs === undefined && signal === undefined)
        this.#service.logger?.warn(
          { group: this.group.name },
          'worker.close has timed out, so running appends are delivered again; do not await it inside a handler, or raise timeoutMs',
        );
      this.#abortLeases(new LogLogError('CLOSED', 'the worker is closing'));
      const timer = this.#service.clock.after(abortGraceMs, () => this.#drained.resolve());
      return this.#closing?.finally(() => timer.cancel());
    });
    await keepingAlive(closed);
    deadline.end();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** A hot reload cannot be told from an application that wants two workers, so the first one continues. */
  #warnIfSecondWorker(): void {
    const others = [...this.#service.workers].filter(
      (each) =>
        #closing in each && each.#closing === undefined && each.group.token === this.group.token,
    );
    if (others.length === 1)
      this.#service.logger?.warn(
        { group: this.group.name },
        'this process already has a worker of the group, which keeps its handler; after a hot reload, keep the worker in globalThis and close it first',
      );
  }

  /** A group with `trim` uses its streams as queues, whose appends should remain until they are handled. */
  #warnOfExpiry(path: string): void {
    if (this.#hasReportedExpiry) return;
    this.#hasReportedExpiry = true;
    this.#service.logger?.warn(
      { group: this.group.name, path },
      'a stream of a group with trim can expire with its waiting appends; create it without ttlSeconds or expiresAt',
    );
  }

  #addLanes(logs: Registered['logs']): void {
    for (const log of logs)
      if (!this.#lanes.has(log)) this.#lanes.set(log, new Lane(this.#context, log));
  }

  #dispatch(): void {
    this.#startQueued();
    const isClosing = this.#closing !== undefined;
    const lanes = [...this.#lanes];
    if (
      isClosing &&
      this.#running === 0 &&
      (this.#scope.reason !== undefined || !lanes.some(([, lane]) => lane.isBusy))
    )
      return this.#drained.resolve();
    if (this.#scope.reason !== undefined) return;
    const hasWork = ({ due }: Lane): boolean => due.ready || (due.suspect && this.#suspects === 0);
    const senders = lanes.filter(
      ([, lane]) => lane.isIdle && (hasWork(lane) || lane.hasSettlements),
    );
    for (const [index, [log, lane]] of senders.entries()) {
      const free = isClosing
        ? 0
        : this.#concurrency - this.#running - this.#queue.length - this.#reserved;
      const claims = Math.max(0, Math.ceil(free / (senders.length - index)));
      if (!lane.hasSettlements && (claims === 0 || !hasWork(lane))) continue;
      if (claims > 0 && this.#lanes.delete(log)) this.#lanes.set(log, lane);
      void this.#send(lane, claims);
    }
    if (!isClosing) for (const [, lane] of lanes) lane.watch();
  }

  async #send(lane: Lane, claims: number): Promise<void> {
    const suspects = claims > 0 && lane.due.suspect && this.#suspects === 0 ? 1 : 0;
    let isReserved = true;
    const unreserve = (): void => {
      if (isReserved) {
        this.#reserved -= claims;
        this.#suspects -= suspects;
      }
      isReserved = false;
      this.#dispatch();
    };
    this.#reserved += claims;
    this.#suspects += suspects;
    const timer = this.#service.clock.after(reservationMs, unreserve);
    await lane.send(claims, suspects > 0);
    timer.cancel();
    unreserve();
  }

  #startQueued(): void {
    for (const { lease, run } of this.#queue.splice(0, this.#concurrency - this.#running)) {
      this.#running += 1;
      void run().then(() => {
        this.#running -= 1;
        if (lease.isSuspect) this.#suspects -= 1;
        // Leases that end in one turn of the event loop share a command.
        if (this.#isScheduled) return;
        this.#isScheduled = true;
        this.#service.clock.soon(() => {
          this.#isScheduled = false;
          this.#dispatch();
        });
      });
    }
  }

  #abortLeases(reason: LogLogError): void {
    for (const lane of this.#lanes.values()) lane.abort(reason);
  }

  #stop(cause: unknown): void {
    if (this.#scope.reason !== undefined) return;
    const error = new LogLogError(
      'STREAM_NOT_FOUND',
      `${(cause as Error).message}; its worker has stopped`,
    );
    this.#scope.abort(new LogLogError('CLOSED', error.message));
    this.#service.workers.delete(this);
    this.report(error);
  }

  report(cause: unknown, delivery?: Delivery): void {
    // What a handler throws is passed on unexamined: even `instanceof` can throw.
    const error = delivery === undefined ? callError(cause) : cause;
    this.#failures.report(error, delivery, this.#onError);
  }
}
