/** Starts the node or client and the streams behind `open`, and closes them in order. */
import { join } from 'node:path';
import { Scope, sleep, timeoutMsMax } from '../common/call-scope.js';
import type { Client } from '../client/client.js';
import { connect } from '../client/connect.js';
import { internal } from '../client/internal.js';
import type { Logger } from '../common/logger.js';
import { systemClock } from '../common/system.js';
import { Volume } from '../common/volume.js';
import type { Jobs } from '../jobs/open-jobs.js';
import { openJobs } from '../jobs/open-jobs.js';
import { isDiskFull } from '../machine/failures.js';
import { opening } from '../machine/machine-options.js';
import type { ErrorCode } from '../proto/errors.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import type { NodeOptions } from '../server/index.js';
import { applicationEntryMessage, isolatedLogger } from '../server/index.js';
import { canRetryOpening } from '../streams/service/root-gateway.js';
import type { StreamsOptions } from '../streams/streams-options.js';
import { Streams } from '../streams/streams.js';
import { createTemporary, onceDeleted } from './data-directory.js';
import { DiskWait } from './disk-wait.js';
import { Node } from './embedded-node.js';
import type { OpenSettings } from './open-settings.js';
import { processWarnings } from './process-warnings.js';

const retryMs = 1000;

/** For each of the two waits in `close`: for stream writes, and for appends of the client. */
const drainMs = 1000;

const nameAdvice =
  'with open, the names come from the options id and clusterName, or LOGLOG_ID and LOGLOG_CLUSTER_NAME';

const entryRemedy =
  'append your own entries to a named log (client.logs.create), which leaves this log to streams and jobs; ' +
  'to release the space behind this entry, set retainBytes, which deletes your oldest entries but no stream or job';

/** The messages of a node name the flags of `serve`. */
const adviceByCode: Partial<Record<ErrorCode, string>> = {
  DIRECTORY_IN_USE:
    'to share one node, give its process the option listen, and the others the option cluster',
  WRONG_CLUSTER: nameAdvice,
  WRONG_NODE: nameAdvice,
};

export class RunningInstance {
  readonly node: Node | undefined;
  readonly client: Client;
  readonly streams: Streams;
  readonly jobs: Jobs;
  readonly logger: Logger;
  /** Set if the instance has closed itself. */
  failure: LogLogError | undefined;
  readonly #cleanup: Cleanup;

  /** Leaves nothing open if it fails. */
  static async start(settings: OpenSettings, isTemporary: boolean): Promise<RunningInstance> {
    const { backend } = settings;
    const given = settings.streams.logger;
    const fallback = processWarnings();
    const logger = given === undefined ? fallback : isolatedLogger(given);
    for (const warning of settings.warnings) logger.warn({}, warning);
    const cleanup = new Cleanup();
    let diskWait: DiskWait | undefined;
    try {
      let node: Node | undefined;
      let directory: string | undefined;
      let store: StreamsOptions = { replica: false };
      if ('node' in backend) {
        const temporary = isTemporary ? await createTemporary() : undefined;
        cleanup.add(() => temporary?.remove());
        directory = temporary?.directory ?? backend.node.directory;
        const { volumeBytes = Infinity } = backend.node;
        diskWait = new DiskWait(new Volume(directory, volumeBytes, systemClock), logger);
        node = await startNode({ ...backend.node, directory }, logger, diskWait, cleanup);
        store = { directory: join(directory, 'streams') };
      }
      const client =
        'cluster' in backend
          ? await connect(backend.cluster, { ...backend.identity, logger })
          : (node as Node).client();
      cleanup.add(() => client.close({ timeoutMs: drainMs }));
      fallback.started();
      const options = { ...settings.streams, ...store, logger };
      const streams = await openStreams(node ?? client, options, diskWait);
      cleanup.add(() => streams.close());
      cleanup.add(() => streams[internal].drain(drainMs));
      const { neighbors } = streams[internal].service();
      const hosting = node && directory !== undefined ? { node, directory, neighbors } : undefined;
      const jobs = openJobs(client, logger, hosting);
      cleanup.add(() => jobs.close());
      const instance = new RunningInstance({ node, client, streams, jobs, logger }, cleanup);
      if (directory !== undefined) instance.#closeIfDeleted(directory);
      return instance;
    } catch (error) {
      fallback.started();
      await cleanup.run().catch(() => undefined);
      throw error;
    } finally {
      diskWait?.end();
    }
  }

  private constructor(
    parts: Pick<RunningInstance, 'node' | 'client' | 'streams' | 'jobs' | 'logger'>,
    cleanup: Cleanup,
  ) {
    this.node = parts.node;
    this.client = parts.client;
    this.streams = parts.streams;
    this.jobs = parts.jobs;
    this.logger = parts.logger;
    this.#cleanup = cleanup;
  }

  close(): Promise<void> {
    const closing = this.#cleanup.run();
    // Nothing can be saved to a deleted directory.
    return this.failure === undefined ? closing : closing.catch(() => undefined);
  }

  /** The node would keep acknowledging appends to its open files. */
  #closeIfDeleted(directory: string): void {
    const stopWatching = onceDeleted(directory, () => {
      const problem = `data directory ${directory} was deleted or moved while in use; put it back if its data is needed, and restart`;
      this.failure = new LogLogError('DISK_FAILED', problem);
      this.logger.error({ directory }, 'the data directory was deleted or moved; closing');
      // First, because closing accepts appends while it waits for writes and workers.
      this.node?.stop().catch(() => undefined);
      void this.close();
    });
    this.#cleanup.add(stopWatching);
  }
}

/** Runs its steps once, in reverse order, and all of them even if one fails. */
class Cleanup {
  readonly #steps: (() => unknown)[] = [];
  #done: Promise<void> | undefined;

  add(step: () => unknown): void {
    this.#steps.push(step);
  }

  run(): Promise<void> {
    return (this.#done ??= this.#runSteps());
  }

  async #runSteps(): Promise<void> {
    const step = this.#steps.pop();
    if (step === undefined) return;
    try {
      await step();
    } finally {
      await this.#runSteps();
    }
  }
}

async function startNode(
  options: NodeOptions,
  logger: Logger,
  diskWait: DiskWait,
  cleanup: Cleanup,
): Promise<Node> {
  const node = await Node.start({ ...options, logger: nodeLogger(logger, diskWait) }).catch(
    (error: unknown) => {
      if (!(error instanceof LogLogError) || !(error.code in adviceByCode)) throw error;
      throw new LogLogError(error.code, `${error.message}; ${adviceByCode[error.code]}`, error);
    },
  );
  const scope = new Scope(systemClock, 'growing the cluster', {});
  const growing = growFromOne(node, options, logger, scope.signal);
  cleanup.add(() => node.stop());
  cleanup.add(() => {
    scope.abort(new LogLogError('CLOSED', 'the instance is closed'));
    return growing;
  });
  return node;
}

/** Adapts the messages of a node to an application that has no `loglog status`. */
function nodeLogger(logger: Logger, diskWait: DiskWait): Logger {
  // `open` follows that advice itself if the cluster has one member.
  const isAdviceToGrow = (fields: object): boolean =>
    'strangers' in fields && 'members' in fields && Object(fields.members).length === 1;
  return {
    ...logger,
    info(fields, message) {
      if (message !== applicationEntryMessage) logger.info(fields, message);
      else logger.warn({ ...fields, remedy: entryRemedy }, message);
    },
    warn(fields, message) {
      if (message.startsWith('disk is full;')) diskWait.noteFullDisk();
      if (!isAdviceToGrow(fields)) logger.warn(fields, message);
    },
  };
}

/**
 * Only the sole voter acts. In a larger cluster, `peers` may be outdated, and must not undo an operator's change.
 * The node serves meanwhile, however late the others start.
 */
async function growFromOne(
  node: Node,
  { peers = {} }: NodeOptions,
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  while (Object.keys(peers).length > 1 && !signal.aborted) {
    try {
      const voters = (await node.status()).nodes.filter(({ votes }) => votes);
      if (voters.length === 1 && voters[0]?.id === node.id) await node.grow({ signal });
      return;
    } catch (error) {
      if (signal.aborted) return;
      const { code, message: reason } = asLogLogError(error);
      logger.warn({ code, reason }, 'cannot grow the cluster yet; start the other nodes in peers');
      await sleep(systemClock, retryMs, signal).catch(() => undefined);
    }
  }
}

/** Waits for a quorum, for disk space, and for a new node to receive its streams, as `serve` does. */
async function openStreams(
  log: Node | Client,
  options: StreamsOptions,
  diskWait: DiskWait | undefined,
): Promise<Streams> {
  const scope = new Scope(systemClock, 'opening the streams', {});
  let failure: LogLogError | undefined;
  if (log instanceof Node) void log.failed.then((error) => scope.abort((failure = error)));
  let hasWarned = false;
  const limits = { [opening]: { signal: scope.signal, timeoutMs: timeoutMsMax } };
  for (;;) {
    try {
      return await Streams.open(log, { ...options, ...limits });
    } catch (error) {
      if (failure !== undefined) throw failure;
      if (!(log instanceof Node) || !canRetryOpening(error)) throw error;
      if (isDiskFull(error) && !hasWarned) {
        const { message: reason } = asLogLogError(error);
        options.logger?.warn({ reason }, 'the stream store needs disk space; waiting');
        diskWait?.noteFullDisk();
        hasWarned = true;
      }
      await sleep(systemClock, retryMs, scope.signal);
    }
  }
}
