/** Attaches `open` to a data directory, with the real socket, lock and thread. */
import { existsSync } from 'node:fs';
import { deferred, Scope } from '../../common/call-scope.js';
import type { Logger } from '../../common/logger.js';
import { backgroundTimers, systemClock } from '../../common/system.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { packageVersion } from '../../proto/generated.js';
import { resolveOptions } from '../../server/settings/options.js';
import { IdleThreads } from '../thread/idle-threads.js';
import {
  checkNotInNodeThread,
  retryWithoutPreloads,
  WorkerThread,
} from '../thread/worker-thread.js';
import type { Contender } from './attachment-parts.js';
import { Attachment } from './attachment.js';
import { linkTo } from './connect.js';
import { SystemHold } from './directory-hold.js';
import type { FromOwner, ToOwner } from '../link/link.js';
import type { Plan, SharedOptions } from './plan.js';
import { nodeOptionsOf } from './plan.js';
import { watchFiles } from './security-files.js';
import { evictingCommand } from './stopped.js';
import { linkPair } from '../link/port-link.js';

export interface DirectorySettings {
  readonly directory: string;
  readonly options: SharedOptions;
  readonly isExclusive: boolean;
  readonly hasThread: boolean;
  readonly isTemporary?: boolean;
}

const idleThreads = new IdleThreads(backgroundTimers);

/** Leaves nothing open if it fails. */
export async function attach(settings: DirectorySettings, logger: Logger): Promise<Attachment> {
  checkNotInNodeThread();
  // Invalid options fail in every process, not only in the one that happens to be the owner.
  resolveOptions(nodeOptionsOf(settings));
  // By the time of a takeover, the files may belong to another release, which only a new thread could load.
  if (!settings.hasThread) await loadNodeCode();
  const start = (): Promise<Attachment> =>
    retryWithoutPreloads(() => openAttachment(settings, logger));
  return settings.isExclusive ? evictingCommand(settings.directory, start) : start();
}

async function openAttachment(settings: DirectorySettings, logger: Logger): Promise<Attachment> {
  const attachment = new Attachment({
    ...settings,
    clock: systemClock,
    logger,
    release: packageVersion,
    hold: new SystemHold(settings.directory),
    connect: () => linkTo(settings.directory),
    watchFiles: () => watchFiles(settings.options),
    contend(plan) {
      const run = settings.hasThread && canStartWorker(logger) ? inWorker : inThisThread;
      return run({ ...plan, isTemporary: settings.isTemporary === true }, logger);
    },
    async checkCluster({ node: { id, clusterId }, options: { clusterName } }) {
      const { checkNamedCluster } = await import('../../server/node/named-cluster.js');
      const options = {
        ...settings.options,
        id,
        ...(clusterName !== undefined && { clusterName }),
      };
      const named = resolveOptions({ ...nodeOptionsOf({ ...settings, options }), logger });
      await checkNamedCluster(named, clusterId);
    },
  });
  await attachment.opened;
  return attachment;
}

/** Node.js cannot start a thread after the working directory was deleted, as that of an old release is. */
function canStartWorker(logger: Logger): boolean {
  try {
    if (existsSync(process.cwd())) return true;
  } catch {
    // It is gone.
  }
  logger.warn(
    {},
    'the working directory was deleted; a takeover runs the node without a worker thread',
  );
  return false;
}

function inWorker(plan: Plan, logger: Logger): Contender {
  return new WorkerThread<ToOwner, FromOwner>(
    nodeOptionsOf(plan).id ?? 'node',
    { plan },
    logger,
    undefined,
    plan.isTemporary === true ? idleThreads : undefined,
  ).releaseOnSignal();
}

async function loadNodeCode(): Promise<void> {
  await import('./contender.js');
  await (await import('./system-directory.js')).preloadOwner();
}

function inThisThread(plan: Plan, logger: Logger): Contender {
  const [link, own] = linkPair<ToOwner, FromOwner>((run) => void Promise.resolve().then(run));
  const prepared = deferred<void>();
  const scope = new Scope(systemClock, 'the node', {});
  const parts = {
    logger,
    link: own,
    stopping: scope.signal,
    onPrepared: () => prepared.resolve(),
    onHandover() {},
  };
  return {
    link,
    prepared: prepared.promise,
    ended: Promise.all([import('./contender.js'), import('./system-directory.js')])
      .then(([{ contend }, { systemDirectory }]) => contend(plan, systemDirectory(plan), parts))
      .then(() => undefined, asLogLogError),
    isRunning: true,
    stop: () => scope.abort(new LogLogError('SHUTTING_DOWN', 'the node has stopped')),
  };
}
