/** The built-in machines of a node, on one host. Each starts at its first use. */
import { join } from 'node:path';
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import { Scope, timeoutMsMax } from '../common/call-scope.js';
import type { Logger } from '../common/logger.js';
import { Host } from '../host/host.js';
import { isDiskFull } from '../machine/failures.js';
import { activities } from '../proto/activities.js';
import type { ErrorCode } from '../proto/errors.js';
import { LogLogError } from '../proto/errors.js';
import type { RelayHost } from '../proto/relay.js';
import { KeyStamps } from '../records/service/key-stamps.js';
import { RecordHost } from '../records/service/record-host.js';
import type { GivenOptions } from '../streams/open-streams.js';
import { Streams } from '../streams/streams.js';
import { savedLeadIn } from './clock-lead.js';
import type { ServedNode } from './directory/local-services.js';

export { Host };

/** Neither a quorum nor disk space ends these. */
const storeFailures: ReadonlySet<ErrorCode> = new Set(['DISK_FAILED', 'DATA_CORRUPT', 'INTERNAL']);

/** A node in this thread, real or simulated. */
export interface HostedNode extends ServedNode {
  readonly relays: RelayHost;
  /** Resolves with the reason if the node stops because of a failure, such as a disk error. */
  readonly failed: Promise<LogLogError>;
  client(this: void): Client;
}

export interface MachineSettings {
  /** The data directory. Undefined keeps the stores in memory. */
  readonly directory: string | undefined;
  readonly logger: Logger | undefined;
  readonly streams: Pick<GivenOptions, 'hotBytes' | 'acceptLineage' | 'longPollMs'>;
  /** See `StartPolicy.isStandby`. Keys, locks and jobs then do not wait for the streams, and outlast their failure. */
  readonly isStandby?: boolean;
  /** Set by `open`, whose caller must learn of a failed store. `serve` keeps its log available, and waits for a repair. */
  readonly reportsFailedStore?: boolean;
  /** Called when the start has to wait for disk space. */
  readonly onFullDisk?: () => void;
  /** The monotonic time at which `open` began to start the node, unless it is a takeover. See `ReplicaOptions.privateSinceMs`. */
  readonly firstOwnerSinceMs?: number | undefined;
}

export class Machines implements AsyncDisposable {
  readonly host: Host;
  /** Undefined in a cluster, where other replicas acknowledge writes that this one has yet to apply. */
  readonly keyStamps: KeyStamps | undefined;
  readonly #node: HostedNode;
  readonly #opening: Scope;
  readonly #streams: Promise<Streams>;
  #clients: Client[] = [];

  /** Begins to open the machines. The caller closes them, also after a failure. */
  constructor(node: HostedNode, settings: MachineSettings) {
    const { facts, relays, failed } = node;
    const client = (): Client => this.#openClient();
    const log = { id: facts.id, logger: settings.logger, failed, client, [internal]: relays };
    this.#node = node;
    this.host = new Host(log);
    const { clock } = this.host.client.environment;
    this.keyStamps = facts.peerAddress === undefined ? new KeyStamps(clock) : undefined;
    this.#opening = new Scope(clock, 'opening the machines', {});
    if (settings.isStandby) this.#addRecords(settings);
    this.#streams = openStreams(this.host, settings, this.#opening.signal).then((streams) => {
      if (!settings.isStandby) this.#addRecords(settings);
      return streams;
    });
    // The caller may ask for the streams only after they have failed.
    this.#streams.catch(() => undefined);
  }

  /** Resolves when all machines serve calls; see `openStreams`. */
  streams(): Promise<Streams> {
    return this.#streams;
  }

  /** Ends the opening if it is in progress, and closes the stores. */
  async close(): Promise<void> {
    this.keyStamps?.close();
    // The calls of a closing machine would otherwise retry until their timeouts, while the directory stays locked.
    void this.#node.failed.then(() =>
      Promise.allSettled(this.#clients.map((client) => client.close({ timeoutMs: 0 }))),
    );
    this.#opening.abort(new LogLogError('SHUTTING_DOWN', 'the node has stopped'));
    await this.#streams.catch(() => undefined);
    await this.host.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #addRecords({ directory, firstOwnerSinceMs }: MachineSettings): void {
    const { address, peerAddress } = this.#node.facts;
    const isPrivate = peerAddress === undefined && address.startsWith('local:');
    const privateSinceMs = isPrivate ? firstOwnerSinceMs : undefined;
    const store = directory === undefined ? {} : { directory: join(directory, 'jobs') };
    const savedLead =
      directory === undefined || privateSinceMs === undefined ? undefined : savedLeadIn(directory);
    new RecordHost(this.host, { ...store, privateSinceMs, savedLead, stamps: this.keyStamps });
  }

  #openClient(): Client {
    const client = this.#node.client();
    this.#clients = [...this.#clients.filter((each) => !each[internal].isClosed()), client];
    return client;
  }
}

/**
 * Waits for a quorum and for a new node to receive the log, and if the streams are in use, for their store. They are closed
 * with the host, which in `loglog dev` is on a client. `signal` must be that of a scope.
 */
export function openStreams(
  host: Host,
  {
    directory,
    streams,
    reportsFailedStore,
    onFullDisk,
    isStandby,
  }: Omit<MachineSettings, 'logger'>,
  signal?: AbortSignal,
): Promise<Streams> {
  const isFatal = (error: LogLogError): boolean =>
    !isDiskFull(error) &&
    (error.retry === 'no' || (reportsFailedStore === true && storeFailures.has(error.code)));
  const store = directory === undefined ? null : join(directory, 'streams');
  const opening = { signal, timeoutMs: timeoutMsMax };
  const startPolicy = { isFatal, onFullDisk, isStandby };
  const parts = { host, opening, atFirstUse: true, startPolicy };
  const open = () => Streams[internal](host.log, { ...streams, directory: store }, parts);
  return isStandby ? open() : host.during(activities.replaying, open);
}
