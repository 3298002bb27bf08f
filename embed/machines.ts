/**
 * Adds the built-in machines to a host, for `open`, `loglog serve` and `loglog dev`. Each starts at its first use, and is
 * closed with the host.
 */
import { join } from 'node:path';
import { timeoutMsMax } from '../common/call-scope.js';
import { Host } from '../host/host.js';
import { isDiskFull } from '../machine/failures.js';
import { opening } from '../machine/machine-options.js';
import { activities } from '../proto/activities.js';
import type { ErrorCode, LogLogError } from '../proto/errors.js';
import { RecordHost } from '../records/service/record-host.js';
import { onHost } from '../streams/open-streams.js';
import { atFirstUse, startPolicy } from '../streams/service/root-replica.js';
import type { StreamsOptions } from '../streams/streams-options.js';
import { Streams } from '../streams/streams.js';
import { savedLeadIn } from './clock-lead.js';

export { atFirstUse, Host };

/** Neither a quorum nor disk space ends these. */
const storeFailures: ReadonlySet<ErrorCode> = new Set(['DISK_FAILED', 'DATA_CORRUPT', 'INTERNAL']);

export interface MachineSettings {
  /** The data directory. Undefined keeps the stores in memory. */
  readonly directory: string | undefined;
  /** Absent for a node that serves no streams. */
  readonly streams?: Omit<StreamsOptions, 'directory' | 'logger'>;
  /** Set by `open`, whose caller must learn of a failed store. `serve` keeps its log available, and waits for a repair. */
  readonly reportsFailedStore?: boolean;
  /** Called when the start has to wait for disk space. */
  readonly onFullDisk?: () => void;
  /** See `ReplicaOptions`. */
  readonly privateSinceMs?: number | undefined;
  /** The signal of a scope. It ends the wait. */
  readonly signal?: AbortSignal;
}

/**
 * With streams, it waits for a quorum and for a new node to receive the log, and if they are in use, for their store. A
 * host on a client gets only streams. The caller closes the host, also after a failure.
 */
export function openMachines(
  host: Host,
  settings: MachineSettings & { readonly streams: object },
): Promise<Streams>;
export function openMachines(host: Host, settings: MachineSettings): Promise<Streams | undefined>;
export async function openMachines(
  host: Host,
  settings: MachineSettings,
): Promise<Streams | undefined> {
  const { directory, privateSinceMs } = settings;
  const streams = settings.streams && (await openStreams(host, settings));
  const store = directory === undefined ? {} : { directory: join(directory, 'jobs') };
  const savedLead =
    directory === undefined || privateSinceMs === undefined ? undefined : savedLeadIn(directory);
  if (host.node !== undefined) new RecordHost(host, { ...store, privateSinceMs, savedLead });
  return streams;
}

function openStreams(
  host: Host,
  { directory, streams, reportsFailedStore, onFullDisk, signal }: MachineSettings,
): Promise<Streams> {
  const isFatal = (error: LogLogError): boolean =>
    !isDiskFull(error) &&
    (error.retry === 'no' || (reportsFailedStore === true && storeFailures.has(error.code)));
  const options = {
    ...streams,
    directory: directory === undefined ? null : join(directory, 'streams'),
    [onHost]: host,
    [atFirstUse]: true,
    [opening]: { signal, timeoutMs: timeoutMsMax },
    [startPolicy]: { isFatal, onFullDisk },
  };
  return host.during(activities.replaying, () => Streams.open(host.log, options));
}
