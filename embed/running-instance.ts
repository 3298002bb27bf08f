/** Attaches to the data directory or connects to the cluster behind `open`, and closes everything in order. */
import { hostname } from 'node:os';
import { basename } from 'node:path';
import type { Client } from '../client/client.js';
import { consumersOf } from '../client/consume/running-consumers.js';
import { liveReadersOf } from '../client/read/live-readers.js';
import type { ConnectOptions } from '../client/connect.js';
import { connect } from '../client/connect.js';
import { internal } from '../client/internal.js';
import { realPathOf } from '../common/directories.js';
import { withinLimits } from '../common/call-scope.js';
import type { Logger } from '../common/logger.js';
import { systemClock } from '../common/system.js';
import { loadTracing } from '../common/tracing.js';
import type { LockProcess } from '../records/locks/lock-presence.js';
import type { Records } from '../records/open-records.js';
import { openRecords } from '../records/open-records.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import { isolatedLogger } from '../server/node/application-callbacks.js';
import { Streams } from '../streams/streams.js';
import { Cleanup } from '../common/cleanup.js';
import { createTemporary } from './data-directory.js';
import { attach } from './directory/attach.js';
import type { Attachment } from './directory/attachment.js';
import { Node } from './embedded-node.js';
import type { OpenSettings } from './open-settings.js';
import { processWarnings } from './process-warnings.js';
import type { Departure } from './shutdown-signals.js';

/** For each wait in `close`: for the handlers of consumers, for stream writes, and for appends of the client. */
const drainMs = 1000;

/** How long `open` waits for a cluster that has not started yet, and when it reports that. */
const clusterWaitMsMax = 300_000;
const clusterWaitMsUsual = 5000;

export interface RunningInstance {
  readonly node: Node | undefined;
  readonly client: Client;
  readonly streams: Streams;
  readonly records: Records;
  readonly logger: Logger;
  readonly departure: Departure;
  /** Set if the instance has closed itself. */
  failure?: LogLogError;
  close(): Promise<void>;
}

/** Leaves nothing open if it fails. */
export async function startInstance(
  settings: OpenSettings,
  isTemporary: boolean,
): Promise<RunningInstance> {
  const { backend } = settings;
  const given = settings.streams.logger;
  const fallback = processWarnings();
  const logger = given === undefined ? fallback : isolatedLogger(given);
  for (const warning of settings.warnings) logger.warn({}, warning);
  const cleanup = new Cleanup();
  try {
    let node: Node | undefined;
    let removeTemporary: (() => Promise<void>) | undefined;
    let attached: { directory: string; attachment: Attachment } | undefined;
    if ('directory' in backend) {
      const temporary = isTemporary ? await createTemporary() : undefined;
      removeTemporary = async () => temporary?.remove();
      cleanup.add(removeTemporary);
      // A deployment may remove or redirect a symbolic link while the process runs.
      const directory = realPathOf(temporary?.directory ?? backend.directory);
      await loadTracing();
      const attachment = await attach({ ...backend, directory, isTemporary }, logger);
      cleanup.add(() => node?.stop() ?? attachment.close());
      attached = { directory, attachment };
      node = await Node[internal](attachment, logger);
    }
    const client =
      'cluster' in backend
        ? await awaitCluster(backend.cluster, backend.identity, logger)
        : (node as Node).client();
    cleanup.add(() => client.close({ timeoutMs: drainMs }));
    fallback.started();
    const forwarding = { ...settings.streams, replica: false, logger };
    const streams = await Streams[internal](client, forwarding);
    cleanup.add(() => streams.close());
    cleanup.add(() => streams[internal].drain(drainMs));
    const records = openRecords(client, logger, thisProcess());
    cleanup.add(() => records.close());
    // The first to close, because a running handler may use everything else.
    cleanup.add(async () => consumersOf(client.environment).stop(drainMs, () => true));
    const close = (): Promise<void> => {
      const closing = cleanup.run();
      // Nothing can be saved to a deleted directory.
      return instance.failure === undefined ? closing : closing.catch(() => undefined);
    };
    const leave = async (): Promise<void> => {
      await attached?.attachment.close();
      await removeTemporary?.();
    };
    const handOver = async (): Promise<void> => attached?.attachment.handOver();
    const departure = { handOver, leave, ...windingDown({ client, streams, records }) };
    const instance: RunningInstance = { node, client, streams, records, logger, departure, close };
    if (attached !== undefined) void closeIfLost(instance, attached.directory, attached.attachment);
    return instance;
  } catch (error) {
    fallback.started();
    await cleanup.run().catch(() => undefined);
    throw error;
  }
}

function windingDown({
  client,
  streams,
  records,
}: Pick<RunningInstance, 'client' | 'streams' | 'records'>): Pick<
  Departure,
  'flush' | 'endFollowers'
> {
  const flushClient = (): Promise<unknown> =>
    withinLimits(systemClock, 'flushing', { timeoutMs: drainMs }, () => client[internal].settled());
  return {
    flush: () =>
      Promise.allSettled([records.drain(), streams[internal].drain(drainMs), flushClient()]),
    endFollowers() {
      streams[internal].endFollowers();
      records.endFollowers();
      liveReadersOf(client.environment).end();
    },
  };
}

function thisProcess(): LockProcess {
  // PM2 starts an application through a wrapper of its own.
  const program = basename(process.env['pm_exec_path'] ?? process.argv[1] ?? '');
  return { host: hostname(), pid: process.pid, program };
}

/** After any other failure of the node, the client still reaches the rest of its cluster. */
async function closeIfLost(
  instance: RunningInstance,
  directory: string,
  attachment: Attachment,
): Promise<void> {
  const failure = await attachment.failed;
  // A thread that has crashed could not log that itself.
  if (failure.code === 'INTERNAL')
    instance.logger.error({ code: failure.code }, `stopped: ${failure.message}`);
  if (!attachment.isLost) return;
  instance.failure = failure;
  instance.logger.error({ directory }, 'the data directory was deleted or moved; closing');
  await instance.close();
}

/** Containers start in any order. */
async function awaitCluster(
  cluster: string | readonly string[],
  identity: ConnectOptions,
  logger: Logger,
): Promise<Client> {
  const endMs = systemClock.monotonicMs() + clusterWaitMsMax;
  for (let hasWarned = false; ; hasWarned = true) {
    try {
      return await connect(cluster, { ...identity, logger, timeoutMs: clusterWaitMsUsual });
    } catch (error) {
      const { code, message: reason } = asLogLogError(error);
      if (code !== 'UNAVAILABLE') throw error;
      if (systemClock.monotonicMs() >= endMs) {
        const message = `gave up waiting for the cluster after ${clusterWaitMsMax / 1000} s; ${reason}`;
        throw new LogLogError(code, message, { cause: error });
      }
      if (!hasWarned)
        logger.warn({ reason }, 'waiting for the cluster; start it, or check its addresses');
    }
  }
}
