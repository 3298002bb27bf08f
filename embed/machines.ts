/** Opens the built-in machines of a node, for `open` and for `loglog serve`. */
import { join } from 'node:path';
import { internal } from '../client/internal.js';
import { timeoutMsMax } from '../common/call-scope.js';
import type { Logger } from '../common/logger.js';
import { Host } from '../host/host.js';
import { isDiskFull } from '../machine/failures.js';
import { opening } from '../machine/machine-options.js';
import type { MachineLog } from '../machine/machine.js';
import { activities, during } from '../proto/activities.js';
import type { RelayHost } from '../proto/relay.js';
import type { ErrorCode, LogLogError } from '../proto/errors.js';
import { RecordHost } from '../records/service/record-host.js';
import { startPolicy } from '../streams/service/root-replica.js';
import type { StreamsOptions } from '../streams/streams-options.js';
import { Streams } from '../streams/streams.js';
import { savedLeadIn } from './clock-lead.js';

/** Neither a quorum nor disk space ends these. */
const storeFailures: ReadonlySet<ErrorCode> = new Set(['DISK_FAILED', 'DATA_CORRUPT', 'INTERNAL']);

export interface MachineSettings {
  /** The data directory. Undefined keeps the stores in memory. */
  readonly directory: string | undefined;
  readonly streams: Omit<StreamsOptions, 'directory'>;
  /** Set by `open`, whose caller must learn of a failed store. `serve` keeps its log available, and waits for a repair. */
  readonly reportsFailedStore?: boolean;
  /** Called when the start has to wait for disk space. */
  readonly onFullDisk?: () => void;
  /** See `ReplicaOptions`. */
  readonly privateSinceMs?: number | undefined;
  /** The signal of a scope. It ends the wait. */
  readonly signal?: AbortSignal;
}

/** For a node that serves no streams. The machine opens at its first use, and is closed with the host. */
export function hostRecords(node: MachineLog, directory: string, logger: Logger): Host {
  const host = new Host(node, logger);
  new RecordHost(host, { directory: join(directory, 'jobs') });
  return host;
}

/**
 * Waits for a quorum, for disk space, and for a new node to receive its streams. Closing the streams closes the host and
 * all of its machines. A client gets only streams.
 */
export async function openMachines(
  log: MachineLog,
  { directory, reportsFailedStore, onFullDisk, privateSinceMs, signal, ...given }: MachineSettings,
): Promise<{ readonly streams: Streams; readonly host: Host }> {
  const isFatal = (error: LogLogError): boolean =>
    !isDiskFull(error) &&
    (error.retry === 'no' || (reportsFailedStore === true && storeFailures.has(error.code)));
  const options = {
    ...given.streams,
    directory: directory === undefined ? null : join(directory, 'streams'),
    [opening]: { signal, timeoutMs: timeoutMsMax },
    [startPolicy]: { isFatal, onFullDisk },
  };
  const streams = await during(relaysOf(log), activities.replaying, () =>
    Streams.open(log, options),
  );
  const { host } = streams[internal].service();
  const store = directory === undefined ? {} : { directory: join(directory, 'jobs') };
  const savedLead =
    directory === undefined || privateSinceMs === undefined ? undefined : savedLeadIn(directory);
  if (host.node !== undefined) new RecordHost(host, { ...store, privateSinceMs, savedLead });
  return { streams, host };
}

function relaysOf(log: MachineLog): RelayHost | undefined {
  return 'client' in log && internal in log ? (log[internal] as RelayHost) : undefined;
}
