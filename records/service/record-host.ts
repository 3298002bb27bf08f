/**
 * Serves jobs and locks on a node, to its own process and through the relay. The replica opens at the first call, so a
 * cluster that uses neither has no second machine. Once the log has one, every host opens it: only a running replica
 * writes the snapshots that let the log shrink.
 */
import { Scope, sleep, timeoutMsMax, untilAborted } from '../../common/call-scope.js';
import { isTerminating } from '../../common/termination.js';
import type { Client } from '../../client/client.js';
import { opening } from '../../machine/machine-options.js';
import type { MachineLog } from '../../machine/machine.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { tombstoneOf } from '../../proto/protective-cursors.js';
import type { RelayHost } from '../../proto/relay.js';
import { machineName } from '../machine.js';
import type { Call } from '../operations.js';
import type { Outcome } from '../core/refusal.js';
import type { Attendance, Endpoint, Wait, WriteReply } from './endpoint.js';
import type { WatchReply, WatchRequest } from './endpoint.js';
import { jobsService } from './endpoint.js';
import type { ReplicaOptions } from './record-replica.js';
import { JobReplica } from './record-replica.js';
import { Attendees } from './presence.js';
import { RelayedEndpoint, relayHandler } from './relay.js';
import type { SpaceDemand } from './space-demand.js';
import { serveSummaries } from './summary-service.js';

/** How often a host without a replica asks whether the log has the machine. */
const discoveryMs = 60_000;

/** After a replica has failed to open or has stopped, as on a full disk. */
const reopenMs = 1000;

/** A call waits this long for the replica to load, and is then repeated. */
const loadWaitMs = 4000;

/** A host that is closed right after its start waits this long to learn whether the log has the machine. */
const lookupWaitMs = 500;

export interface HostParts extends ReplicaOptions {
  readonly log: MachineLog;
  /** A client that outlives the host. */
  readonly client: Client;
  readonly relays: RelayHost | undefined;
}

export class JobHost implements Endpoint {
  readonly attendees: Attendees;
  readonly #parts: HostParts;
  readonly #scope: Scope;
  readonly #unregister: (() => void) | undefined;
  #replica: JobReplica | undefined;
  #opening: Promise<JobReplica> | undefined;
  /** Settles when the previous replica is closed, and another may be opened. */
  #retiring: Promise<unknown> = Promise.resolve();
  #lastFailure: string | undefined;
  /** Whether the log has the machine, until the first attempt to open it has ended. */
  #firstLookup: Promise<boolean> | undefined;

  constructor(parts: HostParts) {
    const { clock } = parts.client.environment;
    this.#parts = parts;
    this.#scope = new Scope(clock, 'the job store', {});
    this.attendees = new Attendees(clock);
    this.#unregister = parts.relays?.register(jobsService, relayHandler(this, this.attendees));
    serveSummaries(parts.relays, clock, this.#scope.signal, async () =>
      this.#replica !== undefined || (await this.#hasMachine()) ? this.#loaded() : undefined,
    );
    void this.#discover();
  }

  /** Resolves when the replica has caught up, however long that takes. */
  open(): Promise<JobReplica> {
    return (this.#opening ??= this.#open());
  }

  async load(): Promise<void> {
    await this.open();
  }

  async write(command: Buffer, demand: SpaceDemand | undefined): Promise<WriteReply> {
    return (this.#replica ?? (await this.#loaded())).write(command, demand);
  }

  async read(calls: readonly Call[]): Promise<readonly Outcome[]> {
    return (this.#replica ?? (await this.#loaded())).read(calls);
  }

  async watch(request: WatchRequest, signal?: AbortSignal): Promise<WatchReply> {
    return (this.#replica ?? (await this.#loaded())).watches.poll(request, signal);
  }

  async wait(wait: Wait, signal?: AbortSignal): Promise<Outcome> {
    return (this.#replica ?? (await this.#loaded())).wait(wait, signal);
  }

  async announce(attendance: Attendance): Promise<void> {
    this.attendees.note(attendance);
  }

  async close(): Promise<void> {
    this.#unregister?.();
    if (this.#firstLookup !== undefined && !isTerminating())
      await this.#completeStart(this.#firstLookup);
    this.#scope.abort(new LogLogError('SHUTTING_DOWN', 'the job store of this node is closed'));
    await this.#opening?.catch(() => undefined);
    await this.#retiring;
    await this.#replica?.close();
  }

  /** A script that does not use jobs may end before they are loaded. Their snapshot would then hold the log forever. */
  async #completeStart(lookup: Promise<boolean>): Promise<void> {
    const { clock } = this.#parts.client.environment;
    const scope = new Scope(clock, 'looking for the job store', { timeoutMs: lookupWaitMs });
    try {
      if (await untilAborted(lookup, scope.signal)) await this.#loaded();
    } catch {
      // The leader names the cursor if it holds much.
    } finally {
      scope.end();
    }
  }

  async #loaded(): Promise<JobReplica> {
    const { clock } = this.#parts.client.environment;
    const scope = new Scope(clock, 'loading the job store', { timeoutMs: loadWaitMs });
    return untilAborted(this.open(), scope.signal).finally(() => scope.end());
  }

  async #open(): Promise<JobReplica> {
    const { log, client, relays, ...options } = this.#parts;
    const { signal } = this.#scope;
    try {
      await this.#retiring;
      if (this.#scope.reason !== undefined) throw this.#scope.reason;
      const limits = { [opening]: { signal, timeoutMs: timeoutMsMax } };
      const replica = await JobReplica.open(log, client, { ...options, ...limits });
      replica.machine.once('stopped', () => this.#retire(replica));
      this.#lastFailure = undefined;
      if (relays !== undefined) void new RelayedEndpoint(client, signal).loadEverywhere();
      return (this.#replica = replica);
    } catch (error) {
      const { code, message: reason } = asLogLogError(error);
      if (!signal.aborted && code !== this.#lastFailure)
        options.logger?.warn({ code, reason }, 'cannot open the job store; retrying');
      this.#lastFailure = code;
      this.#retire(undefined);
      throw this.#scope.reason ?? error;
    }
  }

  #retire(replica: JobReplica | undefined): void {
    const { clock } = this.#parts.client.environment;
    this.#replica = this.#opening = undefined;
    // Closing reports the failure again.
    this.#retiring = Promise.allSettled([
      replica?.close(),
      sleep(clock, reopenMs, this.#scope.signal),
    ]);
  }

  /** After its cursor was removed, a replica must write a snapshot before the log is reclaimed, or report the loss once. */
  async #hasMachine(): Promise<boolean> {
    const { signal } = this.#scope;
    const exists = async (name: string): Promise<boolean> =>
      (await this.#parts.client.cursor(name).position({ signal })) !== undefined;
    const name = `machine/${machineName}`;
    if (await exists(name)) return true;
    return this.#lastFailure !== 'OFFSET_TRIMMED' && exists(tombstoneOf(name));
  }

  async #discover(): Promise<void> {
    const { client } = this.#parts;
    const { signal } = this.#scope;
    this.#firstLookup = this.#hasMachine();
    while (!signal.aborted) {
      try {
        if (this.#opening === undefined && (await (this.#firstLookup ?? this.#hasMachine())))
          await this.open();
      } catch {
        // There is no leader, or `#open` has reported the failure.
      }
      this.#firstLookup = undefined;
      await sleep(client.environment.clock, discoveryMs, signal).catch(() => undefined);
    }
  }
}
